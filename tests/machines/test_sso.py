"""A team follows docs/guides/sso.md, with Keycloak, Caddy, a browser and tunnels. Each test builds on the last."""

import json
import re
import time
from types import SimpleNamespace

import pytest
import trustme

from tests.api.pages import browser_on
from tests.api.remote_browsers import open_in
from tests.machines.bed import switch_on
from tests.machines.keycloak import ISSUER, SECRET, Keycloak
from tests.machines.logins import WITH_SSH, add_alice, at_terminal
from tests.machines.user import PHONE, form_mesh, install, mesh_addresses, ping, scan

pytestmark = pytest.mark.parametrize("release", [13], scope="module")
PEOPLE = {"ada": ["staff", "developers"], "bob": ["staff"], "eve": []}
POLICY = "allow: {groups: [staff]}\ntags: {developers: [dev]}\ncheckInterval: 3s\ngrace: 20s\ndns: [mesh]\n"
RULES = "allow:\n  - {from: tag:dev, to: db}\n  - {to: user:self}\n"


@pytest.fixture(scope="module")
def team(shared_bed, chromium, tmp_path_factory):
    bed, authority, folder = shared_bed, trustme.CA(), tmp_path_factory.mktemp("sso")
    server, db = bed.add("server", packages=("caddy", "ca-certificates")), bed.add("db")
    laptop = bed.add("laptop", packages=(*WITH_SSH, "ca-certificates"), nat="home")
    phone = bed.add("phone", packages=PHONE, nat="home")
    url = f"https://{server.public_address}"
    keycloak = Keycloak(bed.router, authority, f"{url}/callback", PEOPLE)
    switch_on(server, db, laptop, phone)
    install(server, db, laptop)
    add_alice(laptop)
    for machine in (server, laptop):
        machine.write("/usr/local/share/ca-certificates/test.crt", authority.cert_pem.bytes().decode())
        machine.run("update-ca-certificates")
    pem = authority.issue_cert(server.public_address).private_key_and_cert_chain_pem.bytes().decode()
    server.write("/etc/caddy/tls.pem", pem)
    tls = "tls /etc/caddy/tls.pem /etc/caddy/tls.pem"
    server.write("/etc/caddy/Caddyfile", f"{url} {{\n{tls}\nreverse_proxy 127.0.0.1:51890\n}}\n")
    server.run("systemctl restart caddy")
    form_mesh(db, server)
    db.run("smeg-cli admin add server; cat >rules.yaml; smeg-cli rules apply rules.yaml", stdin=RULES.encode())
    keycloak.wait_until_ready()
    with browser_on(bed.router, chromium, folder) as browser:
        more = {"browser": browser, "folder": folder, "addresses": mesh_addresses(server, db)}
        yield SimpleNamespace(url=url, keycloak=keycloak, **more, **bed.machines)


def sign_in(team, person, link=None):
    context = team.browser.new_context(ignore_https_errors=True, viewport={"width": 420, "height": 800})
    page = open_in(context, link or team.url)
    if link is None:
        page.get_by_role("link", name="Sign in").click()
    page.fill("#username", person)
    page.fill("#password", SECRET)
    page.click("#kc-login")
    page.wait_for_url(f"{team.url}/**")
    return page


def up(team):
    with at_terminal(team.laptop, f"sudo smeg-cli up {team.url}") as terminal:
        terminal.wait_for_prompt("Code: ")
        page = sign_in(team, "ada", re.search(r"https://\S+/join/\w+", terminal.screen)[0])
        page.screenshot(path=team.folder / "code.png")
        terminal.type_after("Code: ", page.inner_text("#code") + "\n")
        assert terminal.exit_status() == 0


def wait_for_access(team, is_allowed):
    for machine in (team.laptop, team.phone):
        for address in team.addresses:
            machine.eventually(ping(address) if is_allowed else f"! {ping(address)}", 90)


def test_one_command_starts_an_unprivileged_service(team):
    setup = f"smeg-sso setup {team.url} --issuer {ISSUER} --client-id smegmesh --secret-file -"
    team.server.eventually("smeg-cli rules show | grep tag:dev")
    assert "valid client id and secret" in team.server.attempt(setup, stdin=b"wrong").stdout
    print(said := team.server.run(setup, stdin=SECRET.encode()))
    assert f"Redirect URI: {team.url}/callback" in said
    assert "may not join" in sign_in(team, "ada").get_by_role("alert").inner_text()
    team.server.write("/etc/smeg-sso/policy.yaml", POLICY)
    team.server.run("systemctl restart smeg-sso")
    assert team.server.run("stat -c %U /proc/$(systemctl show -P MainPID smeg-sso)") == "smeg-sso\n"
    assert "may not join" in sign_in(team, "eve").get_by_role("alert").inner_text()


def test_a_laptop_and_a_phone_join(team):
    up(team)
    page = sign_in(team, "ada")
    page.get_by_label("Device name").fill("Phone")
    page.get_by_role("button", name="Add").click()
    with page.expect_download() as download:
        page.get_by_role("link", name=re.compile(r"Download .*\.conf")).first.click()
    page.screenshot(path=team.folder / "device.png")
    scan(team.phone, download.value.path().read_text())
    wait_for_access(team, True)
    team.phone.eventually(ping(team.laptop))
    assert not team.db.succeeds(ping(team.laptop))
    page.get_by_role("link", name="Your machines").click()
    page.get_by_text("ada-phone", exact=True).wait_for()
    page.screenshot(path=team.folder / "machines.png")
    assert "no machines yet" in sign_in(team, "bob").inner_text("main")
    print(team.server.run("smeg-sso status; smeg-cli members"), team.laptop.run("smeg-cli status"))


def test_a_group_change_takes_effect_after_a_reboot_of_the_server(team):
    team.server.reboot()
    wait_for_access(team, True)
    for method in ("DELETE", "PUT"):
        team.keycloak.manage(method, "users/ada/groups/developers")
        wait_for_access(team, method == "PUT")


def test_a_disabled_account_loses_access_and_returns_by_a_sign_in(team):
    team.keycloak.manage("PUT", "users/ada", enabled=False)
    print(team.laptop.eventually("smeg-cli status 2>&1 | grep -B2 'sign in'"))
    wait_for_access(team, False)
    team.server.write("/etc/smeg-sso/policy.yaml", POLICY + "lease: 80s\n")
    team.keycloak.manage("DELETE", "users/ada/consents/smegmesh")  # Or her old token would bring her back.
    team.keycloak.manage("PUT", "users/ada", enabled=True)
    up(team)
    wait_for_access(team, True)


def test_without_the_service_access_lasts_as_long_as_the_lease(team):
    team.server.run("systemctl stop smeg-sso")
    owned = json.loads(team.server.run("smeg-cli --json members --owner ada"))
    (end,) = (row["ends"] for row in owned["members"])
    replies = team.laptop.attempt(f"ping -D -i 0.2 -w {round(end - time.time()) + 10} {team.addresses[0]}").stdout
    assert float(re.findall(r"\[(\S+)\] \d+ bytes", replies)[-1]) == pytest.approx(end, abs=5)
    wait_for_access(team, False)
    team.server.run("systemctl start smeg-sso")
    wait_for_access(team, True)
