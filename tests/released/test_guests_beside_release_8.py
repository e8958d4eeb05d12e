"""A guest and a server take one IPv4 address while they are apart. One of them has release 8."""

import pytest

from tests.released import programs
from tests.released.network import Node, side_by_side, until

ADDRESS = "10.20.0.5"


@pytest.mark.long
@pytest.mark.parametrize("older", ["guest", "server"])
def test_all_versions_agree_on_one_holder(world, tmp_path_factory, older):
    release, backend = programs.install(8, tmp_path_factory.mktemp("release")), world.wireguard()
    hosts = {name: world.host(f"{name}-{older[0]}") for name in ("admin", "guest", "server")}

    def started(name, is_upgraded=False, **keys):
        node = Node(hosts[name], backend, release if name == older and not is_upgraded else None, name=name, **keys)
        node.start()
        return node

    def addresses(node):
        return {name: row.get("ipv4") for name, row in node.members("home").items()}

    admin, guest, server = map(started, hosts)
    admin.do(("new-mesh", "home"), ("ipv4", "home", "on", "--range", "10.20.0.0/16"))
    guest.join("home", admin, "--lasts", "1d")
    server.join("home", admin)
    until("all have addresses", lambda: all(sum(map(bool, addresses(n).values())) == 3 for n in (admin, guest, server)))
    side_by_side(admin.stop, guest.stop, server.stop)
    for name in ("guest", "server"):
        alone = started(name, ipv4Address=ADDRESS)
        until("it has the address", lambda: addresses(alone)[name] == ADDRESS)  # noqa: B023
        alone.stop()
    nodes = {name: started(name, **({} if name == "admin" else {"ipv4Address": ADDRESS})) for name in hosts}

    def agree():
        first, *others = map(addresses, nodes.values())
        return first["server"] == ADDRESS and first["guest"] not in (None, "", ADDRESS) and others == [first, first]

    until("all agree", agree)
    until("the admin is told", lambda: f"has lost {ADDRESS}" in nodes["admin"].cli("status").stdout or older == "guest")
    before = addresses(nodes["admin"])
    nodes[older].stop()
    nodes[older] = started(older, is_upgraded=True, ipv4Address=ADDRESS)
    for address in before.values():
        nodes[older].wait_until_it_pings(address)
    assert [addresses(node) for node in nodes.values()] == [before] * 3
    side_by_side(*(node.stop for node in nodes.values()))
