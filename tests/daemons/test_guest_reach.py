"""With real tunnels, in a mesh without rules, a guest reaches exactly her reach. Everybody else keeps everything."""

import pytest

from tests.daemons.fetching import fetch
from tests.daemons.lans import plug
from tests.daemons.phones import Phone
from tests.daemons.unprivileged import Unprivileged, serve_name
from tests.helpers.left_out import need
from tests.helpers.nodes import GENEROUS, Node, all_at_once, form_mesh, make_world, wait_for, wait_for_value

pytestmark = pytest.mark.slow
MESH, PRIYA = "home", ("--owner", "priya")
PRINTER = "192.168.1.20"


@pytest.fixture
def world():
    need("curl")
    with make_world() as world:
        yield world


def start(world, *names):
    """Running nodes that serve their names on port 8000."""
    nodes = [Node(world.host(name), world.wireguard(), role=None if name == "laptop" else "peer") for name in names]
    for node in nodes:
        serve_name(node.host)
    all_at_once(node.start for node in nodes)
    return nodes


def addresses(admin, name):
    ipv4 = admin.ipv4_of(MESH, name)
    return [admin.members(MESH)[name]["address"], ipv4]


def pings(host, address):
    return host.run(["ping", "-c1", "-W1", address], check=False, timeout=GENEROUS).returncode == 0


def expect(host, targets, page):
    for address in targets:
        wait_for_value(f"{host.name} asks {address}", lambda address=address: fetch(host, address), page, 30)


def expect_never(host, targets):
    """Unlike `expect`, this fails if the page comes before the refusal."""
    for address in targets:
        pages = []
        wait_for(f"{address} answers {host.name}", lambda a=address, p=pages: p.append(fetch(host, a)) or p[-1], 30)
        assert pages[-1] == "refused", f"{host.name} reaches {address}"


def admit_priya(world, admin, laptop, *reach):
    """Returns the hosts of her laptop and her phone, and the phone's addresses. Only the laptop gets `--reach`."""
    options = ["--member", *(word for each in reach for word in ("--reach", each))]
    laptop.call("join-mesh", token=admin.ask_in_process("invite", MESH, *PRIYA, "--lasts", "30d", *options)["token"])
    phone = Phone(world)
    serve_name(phone.host)
    made = phone.scan(admin, MESH, *PRIYA)
    return [laptop.host, phone.host], [made["address"], made["ipv4"]]


def test_her_laptop_and_her_phone_reach_only_her_reach(world):
    admin, nas, laptop = start(world, "admin", "nas", "laptop")
    form_mesh([admin, nas], MESH)
    admin.cli_in_process("ipv4", "on")
    at_admin, at_nas = addresses(admin, "admin"), addresses(admin, "nas")
    hers, at_phone = admit_priya(world, admin, laptop, "nas:8000")

    for host in hers:
        expect(host, at_nas, "nas")
        expect_never(host, at_admin)
        assert not any(pings(host, address) for address in at_nas)
    phone = hers[1]
    phone.run(["curl", "--noproxy", "*", "-sm3", f"http://{at_nas[1]}:83/"], check=False)  # Her peer refuses IPv4.
    logged = admin.ask_in_process("connections", MESH, "--from", "phone")["connections"]
    assert [(row["port"], row["result"]) for row in logged if row["to"] == "nas"] == [("83/tcp", "denied")]
    expect(nas.host, at_admin, "admin")
    expect(nas.host, addresses(admin, "laptop"), "laptop")
    expect(nas.host, at_phone, "phone")
    expect_never(laptop.host, at_phone)
    assert admin.call("rules", mesh=MESH)["text"] is None


@pytest.mark.long
def test_a_member_with_userspace_networking_enforces_her_reach(world):
    box = Unprivileged(world, "box")
    serve_name(box.host)
    admin, laptop = start(world, "admin", "laptop")
    form_mesh([admin], MESH)
    admin.cli_in_process("ipv4", "on")
    box.run("smeg-cli up --userspace --publish 8000 -", input=admin.call("invite", mesh=MESH)["token"])
    at_box = addresses(admin, "box")
    hers, at_phone = admit_priya(world, admin, laptop, "box:icmp")

    for host in hers:
        wait_for(f"{host.name} pings it", lambda host=host: all(pings(host, address) for address in at_box), 30)
        expect_never(host, at_box)
    expect(admin.host, at_box, "box")
    for name, targets in (("laptop", addresses(admin, "laptop")), ("phone", at_phone)):
        for address in targets:
            wait_for_value(f"it reaches {address}", lambda address=address: box.gets(address), name, 30)

    admin.cli_in_process("grant", *PRIYA, "--reach", "box:8000")
    for host in hers:
        expect(host, at_box, "box")


@pytest.mark.long
def test_a_bridge_and_a_subnet_stay_open_to_all_but_her(world):
    admin, nas, far, laptop = start(world, "admin", "nas", "far", "laptop")
    form_mesh([admin, nas], MESH)
    printer = world.host("printer")
    plug(world, admin.host, "192.168.1.1/24")
    plug(world, printer, f"{PRINTER}/24")
    serve_name(printer)
    admin.cli_in_process("share", "192.168.1.0/24")
    admin.cli_in_process("ipv4", "on")
    hers, _ = admit_priya(world, admin, laptop, "nas:8000")
    form_mesh([far, admin], "work")
    admin.reconfigure(advertiseRoutes=True)
    at_far, at_laptop = [far.address("work")], addresses(admin, "laptop")

    expect(nas.host, at_far, "far")
    for name, address in (("nas", nas.address(MESH)), ("laptop", at_laptop[0])):
        expect(far.host, [address], name)
    expect(nas.host, [PRINTER], "printer")
    for host in hers:
        expect(host, addresses(admin, "nas"), "nas")
        assert fetch(host, PRINTER) != "printer"
        assert fetch(host, *at_far) != "far"

    granted = admin.cli_in_process("grant", MESH, *PRIYA, "--reach", "mesh:work", "--reach", f"{PRINTER}:8000")
    assert "phone needs a new file" in granted.stderr
    expect(laptop.host, at_far, "far")
    expect(laptop.host, [PRINTER], "printer")
    admin.cli_in_process("revoke", MESH, *PRIYA, "--reach", "mesh:work")
    expect(laptop.host, at_far, "refused")


@pytest.mark.long
def test_her_file_needs_no_resolvconf_and_with_mesh_dns_finds_only_her_reach(world):
    admin, nas = start(world, "admin", "nas")
    form_mesh([admin, nas], MESH)
    phone = Phone(world)
    phone.host.run(["ln", "-sf", "/bin/false", "/run/home/bin/resolvconf"])
    (destination,) = phone.scan(admin, MESH, *PRIYA, "--reach", "nas:8000")["destinations"]
    assert set(destination["addresses"]) == set(addresses(admin, "nas"))
    expect(phone.host, destination["addresses"], "nas")

    laptop = Phone(world, "mac", 8)
    laptop.scan(admin, MESH, *PRIYA, "--dns", "mesh")
    wait_for_value("she finds nas", lambda: laptop.curl("http://nas:8000/").strip(), "nas", 30)
    for hidden in ("admin", "admin.home.smeg", *addresses(admin, "admin")):
        assert laptop.host.run(["getent", "hosts", hidden], check=False, timeout=GENEROUS).stdout == ""


@pytest.mark.long
def test_she_finds_the_names_of_a_bridged_mesh_only_while_it_is_in_her_reach(world):
    admin, far = start(world, "admin", "far")
    form_mesh([admin], MESH)
    form_mesh([far, admin], "work")
    admin.reconfigure(advertiseRoutes=True)
    phone = Phone(world)
    phone.scan(admin, MESH, *PRIYA, "--reach", "mesh:work", "--dns", "mesh")

    def found():
        answers = (phone.host.run(["getent", "hosts", name], check=False).stdout for name in ("far", "far.work.smeg"))
        return [address for each in answers for address in each.split()[:1]]

    wait_for_value("she finds far", found, [far.address("work")] * 2, 20)
    admin.cli_in_process("revoke", MESH, *PRIYA, "--reach", "mesh:work")
    wait_for_value("far is hidden", found, [], 20)
