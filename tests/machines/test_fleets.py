"""The examples of docs/guides/fleets.md and the sidecar of docker.md, with the real Ansible, Prometheus and Docker.

cloud-init itself never runs, because it would ask metadata addresses."""

import json
import re
import shlex
from collections.abc import Iterator
from typing import Any

import pytest
import yaml

from tests.helpers.nodes import wait_for_value
from tests.machines import packages
from tests.machines.bed import Bed, open_bed
from tests.machines.images import DOCKER, import_base_images
from tests.machines.machine import Machine
from tests.machines.trees import WITHOUT_NFTABLES
from tests.machines.user import PACKAGE, install

RELEASE = 13
ON_ADMIN = ("ansible-core", "openssh-client", "openssh-server", "prometheus", "promtool", "curl")
ON_SERVER = (WITHOUT_NFTABLES, "openssh-server", "python3-apt", "sudo", "curl")
PLAY = "cd /root; ansible-playbook --inventory hosts join.yaml"


def example(text: str) -> str:
    return packages.example("fleets", text)


def boot_server(site: Bed, name: str) -> Machine:
    (made,) = site.boot(name, packages=ON_SERVER)
    assert not made.succeeds("command -v nft")
    return made


def member(admin: Machine, name: str) -> dict[str, Any]:
    """Empty if there is none with this name."""
    rows = json.loads(admin.run("smeg-cli --json members"))["members"]
    return next((row for row in rows if row["name"] == name), {})


def await_state(admin: Machine, name: str, state: str | None) -> None:
    wait_for_value(f"the state of {name}", lambda: member(admin, name).get("state"), state, 60)


@pytest.fixture(scope="module")
def site() -> Iterator[Bed]:
    with open_bed(RELEASE) as made:
        yield made


@pytest.fixture(scope="module")
def admin(site: Bed) -> Machine:
    """The first machine of the mesh. It has the tokens."""
    (made,) = site.boot("admin", packages=ON_ADMIN)
    install(made)
    made.run("cd /root\n" + example("--output web.token"))
    return made


@pytest.fixture(scope="module")
def web(site: Bed, admin: Machine) -> Machine:
    """A machine that Ansible has made a member."""
    made = boot_server(site, "web")
    admin.run("mkdir -p /root/.ssh; ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519")
    made.write("/root/.ssh/authorized_keys", admin.run("cat /root/.ssh/id_ed25519.pub"))
    admin.write("/root/.ssh/config", "StrictHostKeyChecking accept-new\n")
    admin.write("/root/hosts", f"{made.address}\n")
    admin.write("/root/join.yaml", example("# join.yaml"))
    assert "failed=0" in admin.run(PLAY, seconds=400)
    made.run("command -v nft")
    return made


def test_a_second_run_of_the_playbook_changes_nothing_and_a_changed_one_takes_effect(
    admin: Machine, web: Machine
) -> None:
    def traces() -> str:
        return web.run("systemctl show --property MainPID smeg-node; stat -c '%n %y' /etc/smegmesh/* /etc/hosts")

    before = traces()
    assert re.search(r"changed=0 +unreachable=0 +failed=0", admin.run(PLAY, seconds=400))
    assert traces() == before
    assert [each["used"] for each in json.loads(admin.run("smeg-cli --json list-tokens"))["tokens"] if each["used"]]

    admin.write("/root/join.yaml", example("# join.yaml").replace("hostsFile:", "alias: front\n          hostsFile:"))
    assert "changed=2" in admin.run(PLAY, seconds=400)
    wait_for_value("it has the alias", lambda: member(admin, "web")["alias"], "front", 10)


@pytest.mark.usefixtures("web")
def test_ansible_reaches_the_members_with_a_tag_through_the_mesh(admin: Machine) -> None:
    admin.write("/root/fleet.sh", example("# fleet.sh"))
    admin.run("cd /root; chmod +x fleet.sh; smeg-cli inventory >fleet.yaml; smeg-cli --json inventory >fleet.json")
    said = admin.run("cd /root\n" + example("--module-name ping"))
    assert re.findall(r"^(\S+) \| (\w+)", said, re.MULTILINE) == [("web", "SUCCESS")]
    script, *files = (
        admin.run(f"ansible-inventory -i /root/fleet.{kind} --yaml --list") for kind in ("sh", "yaml", "json")
    )
    assert member(admin, "web")["address"] in script
    assert all(yaml.safe_load(each) == yaml.safe_load(script) for each in files)


def test_the_commands_of_cloud_init_make_a_member_that_is_back_after_a_reboot(site: Bed, admin: Machine) -> None:
    admin.run(f"mkdir /srv/files; cp {PACKAGE} /srv/files; systemd-run python3 -m http.server -d /srv/files 8080")
    admin.eventually("curl --fail --silent http://localhost:8080/")
    text = example("#cloud-config").replace("https://files.example.org", f"http://{admin.address}:8080")
    data = yaml.safe_load(text.replace("TOKEN", admin.run("cat /root/worker.token").strip()))
    assert data.keys() == {"write_files", "runcmd"}
    worker = boot_server(site, "worker")
    for file in data["write_files"]:
        worker.write(file["path"], file["content"])
        worker.run(f"chmod {file.get('permissions', '0644')} {file['path']}")
    worker.run("\n".join([*data["runcmd"], "smeg-cli up --no-invite --timeout 5m", "command -v nft"]))
    await_state(admin, "worker", "alive")
    assert (member(admin, "worker")["tags"], member(admin, "worker")["ephemeral"]) == (["worker"], True)
    worker.reboot()
    worker.eventually("ping -c1 -W1 admin.fleet.smeg")
    worker.shut_down()
    worker.wait_until_off()
    await_state(admin, "worker", None)


@pytest.mark.usefixtures("web")
def test_a_ci_job_reaches_a_server_and_leaves_nothing_behind(site: Bed, admin: Machine) -> None:
    runner = boot_server(site, "runner")
    runner.put(packages.deb(RELEASE), PACKAGE)
    runner.write("/root/job.sh", example("# job.sh"))
    assert not runner.succeeds("cd /root; JOB_ID=6 sh job.sh"), "this job has no secrets"
    token = shlex.quote(admin.run("cat /root/worker.token").strip())
    # The same runner takes another job.
    for job in (7, 8):
        assert "smegmesh_healthy" in runner.run(f"cd /root; SMEG_TOKEN={token} JOB_ID={job} sh job.sh")
        await_state(admin, f"ci-{job}", None)
    runner.run("command -v nft")


def test_an_application_is_a_member_by_its_sidecar(site: Bed, admin: Machine) -> None:
    (host,) = site.boot("host", packages=DOCKER)
    host.run("mkdir /root/smegmesh; tar -x -C /root/smegmesh", stdin=packages.source())
    import_base_images(host)
    host.run("docker build --tag smegmesh /root/smegmesh", seconds=900)
    host.write("/root/shop/compose.yaml", packages.example("docker", "# compose.yaml"))
    host.write("/root/shop/worker.token", admin.run("cat /root/worker.token"))
    compose = "cd /root/shop; docker compose"
    try:
        host.run(f"{compose} up --detach --wait")
        admin.eventually("curl --fail --silent --max-time 5 http://shop.fleet.smeg:8000/")
        assert member(admin, "admin")["address"] in host.eventually(
            f"{compose} exec -T app getent hosts admin.fleet.smeg"
        )
        assert "]:8000" in admin.run("smeg-cli targets --service http")
    finally:
        print(host.attempt(f"{compose} logs --tail 40").stdout)
        host.run(f"{compose} down --volumes")
    await_state(admin, "shop", None)


def test_the_alerts_fire_when_they_should(admin: Machine) -> None:
    def series(name: str, instance: str, values: str, labels: str = "") -> dict[str, str]:
        return {"series": f'{name}{{job="smegmesh", instance="{instance}"{labels}}}', "values": values}

    def firing(at: str, *names: str) -> dict[str, object]:
        samples = [{"labels": f'{{alertname="{name}"}}', "value": 1} for name in names]
        return {"expr": 'count by (alertname) (ALERTS{alertstate="firing"})', "eval_time": at, "exp_samples": samples}

    alive = ', mesh="fleet", state="alive"'
    troubled = [
        series("up", "a", "1x1500"),
        series("up", "dead", "0x1500"),
        series("up", "ephemeral", "0x12 stale"),
        series("smegmesh_healthy", "a", "0x1500"),
        series("smegmesh_members", "a", "10x1500", alive),
        series("smegmesh_members", "b", "3x1500", alive),
        series("smegmesh_build_info", "a", "1x1500", ', version="1.3.0"'),
        series("smegmesh_build_info", "b", "1x1500", ', version="1.2.0"'),
    ]
    early = ("MemberDown", "MemberUnhealthy", "MembersDisagreeOnWhoIsAlive")
    cases = [
        (troubled, [firing("4m"), firing("16m", *early), firing("24h5m", *early, "UpgradeUnfinished")]),
        ([], [firing("6m", "NoMembers")]),
    ]
    tests = [{"interval": "1m", "input_series": given, "promql_expr_test": wanted} for given, wanted in cases]
    admin.write("/root/alerts.yml", example("# alerts.yml"))
    admin.write("/root/cases.yml", json.dumps({"rule_files": ["alerts.yml"], "tests": tests}))
    admin.run("promtool test rules /root/cases.yml")


def test_prometheus_scrapes_the_members_and_finds_a_dead_one_down(admin: Machine, web: Machine) -> None:
    def query(expression: str) -> dict[str, str]:
        said = admin.eventually(f"promtool query instant --format json http://localhost:9090 {shlex.quote(expression)}")
        return {each["metric"]["job"]: each["value"][1] for each in json.loads(said)}

    refresh = example("/etc/cron.d/").splitlines()[-1].split(maxsplit=6)[-1]
    often = "global: {scrape_interval: 2s, evaluation_interval: 2s}\n"
    admin.write("/etc/prometheus/alerts.yml", example("# alerts.yml"))
    admin.write("/etc/prometheus/prometheus.yml", often + example("# prometheus.yml") + example("http_sd_configs"))
    admin.run(example("--owner prometheus"))
    admin.run(f"{refresh}; promtool check config /etc/prometheus/prometheus.yml; systemctl restart prometheus")
    both = ("smegmesh", "web")
    wait_for_value("it scrapes", lambda: query('smegmesh_healthy{instance="web"}'), dict.fromkeys(both, "1"), 30)

    web.pull_plug()
    web.wait_until_off()
    try:
        await_state(admin, "web", "pruned")
        assert f'"web",\n    "{member(admin, "admin")["version"]}",\n    1' in admin.run(example("dead_since"))
        # Prometheus reads its targets anew.
        admin.run(f"{refresh}; systemctl restart prometheus")
        down = 'up{instance="web"} == 0 and timestamp(up) > ' + admin.run("date +%s").strip()
        wait_for_value("it is down", lambda: query(down), dict.fromkeys(both, "0"), 30)
        alert = 'ALERTS{alertname="MemberDown", instance="web"}'
        wait_for_value("an alert is pending", lambda: query(alert), {"smegmesh": "1"}, 30)
    finally:
        web.switch_on()
        web.wait_until_booted()
