"""`smeg-cli setup` keeps a mesh's rules, services and DNS records in one file."""

import json
import re
import shlex
from pathlib import Path
from random import Random

import pytest
from click.testing import CliRunner

from smeg.cli.main import main
from smeg.client.setup.applying import apply_setup
from smeg.client.setup.preview import preview_setup
from smeg.errors import LocalError
from smeg.model.settings import setup_names
from tests.access.company import MESH, Company

pytestmark = pytest.mark.slow

GUIDE = Path(__file__).parents[2] / "docs/guides/git.md"


def company(hosts=3, seed=1):
    world = Company(hosts=hosts, seed=seed)
    for host, tag in zip(world.hosts[1:], ("staff", "ci"), strict=False):
        world.hire(host, "--tag", tag)
    return world


def apply(admin, text, *options):
    return admin.does("setup", "apply", "-", *options, input=text)


def diff(admin, text, *options):
    return json.loads(admin.cli("--json", "setup", "diff", "-", *options, input=text).stdout)


def show(admin):
    return admin.shows("setup", "show")["text"]


def summary(result):
    return [f"{each['action']} {each['section']} {each['name']}".strip() for each in result["changes"]]


def targets(admin):
    return {row["name"].partition(".")[0]: row["node"] for row in admin.shows("name", "list")["names"]}


def random_setup(random):
    """A set-up as JSON, and what `show` has to print of it."""
    hosts = ["host1", "host2", "host3"]
    ports = ["22", "ssh", "80/tcp", "7000-7001/udp"]
    names = random.sample(["git", "wiki", "db", "zürich", "null"], 4)
    services = {
        name: {"servedBy": random.sample(hosts, random.randint(1, 2)), "ports": random.sample(ports, 2)}
        | random.choice([{}, {"failback": True}, {"balance": True}, {"check": "https://:443/x"}, {"check": "none"}])
        for name in names[: random.randint(0, 2)]
    }  # fmt: skip
    destinations = hosts + list(services)
    labels = [*names[2:], "*.apps.demo.smeg", "www.example.org"]
    records = {name: random.choice(destinations) for name in random.sample(labels, random.randint(0, 4))}
    domains = {
        name: {"server": random.choice(destinations)} | random.choice([{}, {"second": "host2:5353"}])
        for name in random.sample(["lan", "office.lan"], random.randint(0, 2))
    }
    sources = [*hosts, "tag:ci", "user:ada"]
    rules = "# a comment\nallow:\n" + "".join(
        f"  - {{from: {random.choice(sources)}, to: '{random.choice(destinations)}', ports: 22}}\n" for _ in range(3)
    )
    setup = {
        "rules": random.choice([rules, rules, "none"]),
        "services": services,
        "records": records,
        "splitDns": domains,
    }
    if random.random() < 0.3:
        del setup["rules"]
    return json.dumps(setup)


def entries(text):
    """The lines of `show`, by section and name."""
    sections = dict(re.findall(r"(?ms)^(\w+):(.*?)(?=^\w|\Z)", text))
    found = {("rules", ""): sections.pop("rules")}
    for section, lines in sections.items():
        found |= {(section, name.strip('"')): value for name, value in re.findall(r"(?m)^  (\S+): (.*)", lines)}
    return {key: value for key, value in found.items() if value != " none\n"}


@pytest.mark.parametrize("seed", [1, *(pytest.param(each, marks=pytest.mark.long) for each in range(2, 21))])
def test_diff_predicts_what_apply_does_and_show_changes_nothing(seed):
    admin = company(seed=seed).hosts[0]
    random = Random(seed)
    for _ in range(6):
        text = random_setup(random)
        before, predicted = entries(show(admin)), diff(admin, text)
        assert predicted["mistakes"] == [], text
        assert apply(admin, text, "--yes")["changes"] == predicted["changes"]
        shown = show(admin)
        after = entries(shown)
        changed = {key for key in before.keys() | after.keys() if before.get(key) != after.get(key)}
        assert {(each["section"], each["name"]) for each in predicted["changes"]} == changed, text
        for unchanged in (text, shown):
            assert (apply(admin, unchanged)["changed"], diff(admin, unchanged)["access"]) == (False, [])
        assert show(admin) == shown


def test_the_commands_of_the_guide_check_apply_and_detect_drift(tmp_path):
    admin, one, two = company().hosts
    one.rename("one")
    two.rename("two")
    blocks = re.findall(r"(?s)```(\w+)\n(.*?)```", GUIDE.read_text())
    (text,) = (block for language, block in blocks if language == "yaml")
    (tmp_path / "mesh.yaml").write_text(text)
    lines = [line for language, block in blocks if language == "sh" for line in block.splitlines()]
    _, check, review, change, drift = (shlex.split(re.search(r"smeg-cli ([^<>]*)", line)[1]) for line in lines)

    without_daemon = ["--socket", str(tmp_path / "none"), *check[:-1], str(tmp_path / check[-1])]
    assert CliRunner().invoke(main, without_daemon).exit_code == 0
    assert admin.cli(*drift, input=text).exit_code == 3
    assert re.search(r"gain .*two.*: 22 on git", admin.cli(*review, input=text).stdout)
    assert [admin.cli(*each, input=text).exit_code for each in (change, drift)] == [0, 0]
    assert show(admin).splitlines()[1:] == text.replace('"one:5353"', "one:5353").splitlines()[1:]


def test_nothing_is_changed_unless_all_is_valid_and_removals_are_confirmed():
    admin = company().hosts[0]
    apply(admin, "records: {wiki: host2}\nservices: {git: {servedBy: host2, ports: 22}}")
    before = show(admin)
    faulty = "records:\n  new: host3\n  bad: nobody\n  git: host2\nrules:\n  allow:\n    - {from: host9}\n"
    assert [each["line"] for each in diff(admin, faulty)["mistakes"]] == [3, 4, 7]
    assert admin.cli("setup", "apply", "-", "--yes", input=faulty).exit_code == 3
    for removal in ("records: {new: host3}", "rules: none", "rules: {allow: []}"):
        assert admin.refuses("setup", "apply", "-", input=removal)["code"] == "unconfirmed"
    assert show(admin) == before
    assert summary(apply(admin, "records: {}", "--yes")) == ["remove records wiki"]
    assert "git:" in show(admin)


def test_a_service_that_is_added_changed_or_removed_shows_who_gains_and_loses():
    admin = company().hosts[0]
    apply(admin, "rules: {allow: [{from: host2}]}")

    def access(services):
        result = apply(admin, f"services: {{{services}}}", "--yes")
        return [(row["gained"], row["from"], row["to"], row["services"]) for row in result["access"]]

    assert access("git: {servedBy: host3, ports: 1/tcp}") == [(True, "host2", "git", "1/tcp")]
    assert access("git: {servedBy: host3, ports: [1/tcp, 5/tcp]}") == [(True, "host2", "git", "5/tcp")]
    assert access("") == [(False, "host2", "git", "1/tcp, 5/tcp")]


def test_a_name_stays_with_its_machine_until_it_is_rebound():
    admin, old, new = company().hosts
    text = "records: {wiki: Host2.demo.smeg}\nservices: {git: {servedBy: host2, ports: 22}}"
    apply(admin, text)
    old.rename("archive")
    new.rename("host2")
    assert not apply(admin, text)["changed"]
    admin.does("evict", "archive", "--yes")
    for file in (text, show(admin)):
        result = apply(admin, file)
        assert (result["changed"], "host2 is gone" in str(result["warnings"])) == (False, True)
    assert targets(admin)["wiki"] == old.id
    assert summary(apply(admin, text, "--rebind", "host2")) == ["change services git", "change records wiki"]
    assert targets(admin)["wiki"] == new.id


def test_show_tells_a_service_from_the_machine_that_had_its_name():
    admin, old, _ = company().hosts
    apply(admin, "records: {wiki: host2}")
    old.rename("archive")
    admin.do("add-service-address", name="host2", providers=["host3"], ports=["22"])
    admin.does("name", "add", "www", "host2")
    admin.does("name", "forward", "lan", "host2", "--second", "archive")
    result = diff(admin, show(admin))
    assert (result["mistakes"], result["changes"]) == ([], [])


def test_a_faulty_service_is_not_called_unknown_where_it_is_used():
    admin = company().hosts[0]
    text = "rules: {allow: [{to: git}]}\nservices: {git: {servedBy: nobody, ports: 22}}\nrecords: {www: git}"
    assert [each["line"] for each in diff(admin, text)["mistakes"]] == [2]


def test_a_service_takes_the_full_names_of_providers_and_no_site():
    admin = company().hosts[0]
    text = "services: {dns: {servedBy: host2.demo.smeg, ports: 53}}\nsplitDns: {lan: {server: dns, site: office}}"
    (mistake,) = diff(admin, text)["mistakes"]
    assert "dns is a service, which has no site" in mistake["message"]


def test_another_admins_later_change_is_overwritten_only_with_replace():
    first, second, _ = company().hosts
    first.does("admin", "add", "host2")
    first.world.run(10)
    apply(first, "records: {wiki: host1, old: host1}")
    file = show(first)
    second.does("name", "add", "extra", "host3")
    second.does("name", "remove", "old")
    second.does("rules", "apply", "-", "--yes", "--replace", input="allow: [{from: all}]")
    assert len(diff(first, file)["conflicts"]) == 3
    assert first.refuses("setup", "apply", "-", "--yes", input=file)["code"] == "rules-changed"
    merged = show(first).replace("wiki: host1", "wiki: host3").replace("extra: host3", "extra: host1")
    assert len(apply(first, merged)["changes"]) == 2
    assert len(apply(first, file, "--yes", "--replace")["changes"]) == 4


def test_an_interrupted_run_says_what_was_applied_and_the_next_completes_it():
    admin = company().hosts[0]
    text = "records: {a: host1, b: host2, c: host3}"

    def ask(call):
        if call.arguments.get("name") == "b":
            raise KeyboardInterrupt
        return admin._send(None, call, None)

    with pytest.raises(LocalError) as caught:
        apply_setup(ask, MESH, preview_setup(ask, MESH, text, (), {}, offline=False), replace=False, offline=False)
    assert caught.value.problem.message.splitlines()[1:] == ["applied: the DNS record a", "not tried: the DNS record c"]
    assert summary(apply(admin, text)) == ["add records b", "add records c"]


def test_rules_that_another_admin_applies_after_the_preview_are_not_removed():
    world = company()
    admin, deputy, _ = world.hosts
    admin.does("admin", "add", deputy.name)
    apply(admin, "rules: 'allow: [{from: host1}]'", "--yes")
    world.run(5)

    def ask(call):
        return admin._send(None, call, None)

    preview = preview_setup(ask, MESH, "rules: none", (), {}, offline=False)
    deputy.does("rules", "apply", "-", "--yes", "--replace", input="allow: [{from: host2}]")
    with pytest.raises(LocalError, match="the rules have changed since"):
        apply_setup(ask, MESH, preview, replace=False, offline=False)


def test_unreadable_bindings_bind_no_namesake(monkeypatch):
    admin = company().hosts[0]
    monkeypatch.setattr(setup_names, "pack", lambda _ids: b"of a later version")
    apply(admin, "records: {wiki: host2}")
    assert admin.refuses("setup", "show")["code"] == "old-version"
