"""Takes the picture of the web UI in the README from a real mesh: `python -m tests.api.readme_picture`.

The daemons and tunnels are real, and each machine is a network namespace. It needs Chromium and the font Inter.
"""

import shlex
from pathlib import Path
from tempfile import TemporaryDirectory

from playwright.sync_api import sync_playwright

from scenarios.real.hosts import Host, World
from tests.api.api_service import Service
from tests.api.pages import choose, opened
from tests.conftest import CHROMIUM
from tests.daemons.machines import Machines, make_public, serve_names, use_resolver
from tests.daemons.natted import Nat
from tests.daemons.phones import Phone
from tests.helpers.nodes import wait_for
from tests.helpers.pasting import EXAMPLE, ROOT, with_code

FILE = ROOT / "docs/pictures/page.png"
PORT = 51880
RESOLVER = "203.0.113.53"
PUBLIC = {"gateway": "203.0.113.7", "web": "203.0.113.9", "database": "198.51.100.40"}
BEHIND_NAT = {"nas": "198.51.100.23", "laptop": "192.0.2.61", "desktop": "192.0.2.140"}
INVITATIONS = {
    "web": "--tag server",
    "database": "--tag server",
    "nas": "--tag server --role client --prefix 192.168.7.0/24",
    "laptop": "--owner ada --role client",
    "desktop": "--owner bob --role client",
}
"""`gateway` creates the mesh, and invites the others with these options."""


def build_mesh(world: World) -> Machines:
    machines, phone = Machines(world), Phone(world)
    make_public(phone.nat.router, "192.0.2.80")
    provider = world.host("provider")
    make_public(provider, RESOLVER)
    serve_names(provider, RESOLVER)
    for name, address in PUBLIC.items():
        make_public(machines[name], address)
    for number, (name, address) in enumerate(BEHIND_NAT.items(), 1):
        make_public(Nat(world, number, machines[name]).router, address)
    for name in (*PUBLIC, *BEHIND_NAT):
        use_resolver(machines[name], RESOLVER)

    machines.paste("gateway", "smeg-cli up --no-invite; smeg-cli grant gateway --tag server")
    for name, options in INVITATIONS.items():
        code = machines.paste("gateway", f"smeg-cli invite --code {options}")
        machines.paste(name, with_code(f"smeg-cli up {EXAMPLE}", code))
    machines.paste("gateway", "smeg-cli grant desktop --lasts 30d; smeg-cli exit offer; smeg-cli backup home.backup")
    machines.paste("nas", "smeg-cli share 192.168.7.0/24")
    phone.up(machines["gateway"].run(["smeg-cli", "device", "add", "phone", "--owner", "ada"]).stdout)
    wait_for("the phone reaches the NAS", lambda: phone.pings("nas.home.smeg"), 20)
    for name in INVITATIONS:
        wait_for(f"{name} answers", lambda name=name: machines.pings("gateway", name), 20)
    return machines


def take_picture(host: Host, folder: Path) -> None:
    """The browser runs on the host, where the web UI listens on loopback."""
    host.start(["smeg-api", "--socket", "/run/smegmesh/control.sock", "--token-file", "api.token"])
    log = host.folder / "smeg-api.log"
    wait_for("smeg-api serves", lambda: "serving:" in log.read_text(), 30)
    api = Service(PORT, (host.folder / "api.token").read_text().strip())
    launcher = folder / "chromium"
    launcher.write_text(f'#!/bin/sh\nexec {shlex.join(host.command_line([CHROMIUM or "chromium"]))} "$@"')
    launcher.chmod(0o700)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=launcher, args=["--no-sandbox"])
        with opened(browser, api, width=1520, height=560) as page:
            choose(page, "nas")
            page.get_by_text("Last handshake").wait_for()
            page.screenshot(path=FILE)
        browser.close()


def main() -> None:
    with World() as world, TemporaryDirectory() as folder:
        take_picture(build_mesh(world)["gateway"], Path(folder))


if __name__ == "__main__":
    main()
