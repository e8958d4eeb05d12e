"""Checks of a backend's routes, and of the rules that lead to them. `backend_conformance.py` runs them."""

import socket
from ipaddress import IPv6Interface, IPv6Network

from smeg.model.host_setup.kernel_routing import OVERLAY_TABLE, PROTOCOL
from smeg.model.tunnels.interface import DIRECT_MARK, AddAddress, AddRoute, RemoveAddress, RemoveRoute, Table
from smeg.model.tunnels.operations import difference
from smeg.util.replacing import replace
from tests.edges.interfaces import (
    GOSSIP_PORT,
    NAME,
    OTHER_KEY,
    PREFIXES,
    assert_nothing_left,
    first_wish,
    opened,
    run,
    set_rules,
    spec,
)


def packets_to_some_addresses_can_be_smaller_and_nobody_takes_that_for_a_route(kind: str) -> None:
    backend = opened(kind)
    backend.apply((AddAddress(IPv6Interface("fd00::1/64")), AddRoute(PREFIXES[0])))
    backend.apply((AddRoute(PREFIXES[1], Table.UNMARKED), AddRoute(IPv6Network("::/0"), Table.OWN)))
    here, there = (Table.MAIN, IPv6Network("fd00::7")), (Table.MAIN, IPv6Network("fd00::8"))
    beyond, all_else = (Table.UNMARKED, PREFIXES[1]), (Table.OWN, IPv6Network("::/0"))
    tables = {
        Table.MAIN: "main",
        Table.UNMARKED: str(DIRECT_MARK),
        Table.OWN: str(DIRECT_MARK + socket.if_nametoindex(NAME)),
    }

    def sizes() -> dict[tuple[Table, IPv6Network], int]:
        found = {}
        for table, name in tables.items():
            shown = run("ip", "-6", "route", "show", "dev", NAME, "table", name)
            for words in (line.split() for line in shown.splitlines() if "mtu" in line):
                prefix = IPv6Network(words[0].replace("default", "::/0"))
                found[table, prefix] = int(words[words.index("mtu") + 1])
        return found

    for wanted in ({here: 1300}, {here: 1320, there: 1280, beyond: 1300}, {there: 1280, beyond: 1280, all_else: 1300}):
        backend.limit_packet_sizes(wanted)
        assert sizes() == wanted
        state = backend.read()
        assert (state.routes, state.unmarked_routes) == ((PREFIXES[0],), (PREFIXES[1],))
    backend.apply((RemoveRoute(PREFIXES[1], Table.UNMARKED),))
    assert sizes() == {there: 1280, all_else: 1300}, "packets take no route that is gone"
    backend.limit_packet_sizes({})
    assert sizes() == {}
    backend.close()
    assert_nothing_left()


def rules_lead_to_the_tables_that_hold_routes_in_the_order_that_counts(kind: str) -> None:
    backend = opened(kind)
    index = socket.if_nametoindex(NAME)
    backend.apply((AddAddress(IPv6Interface("fd00::1/64")), AddRoute(PREFIXES[0])))
    assert set_rules() == []
    backend.apply((AddRoute(IPv6Network("::/0"), Table.UNMARKED), AddRoute(PREFIXES[1], Table.OWN)))
    shared = [
        f"21247: not from all fwmark {DIRECT_MARK:#x} lookup {OVERLAY_TABLE} proto 83",
        "21248: from all lookup main suppress_prefixlength 0 proto 83",
        "21249: from all tos 0x0c lookup main proto 83",
        f"21249: from all ipproto tcp sport {GOSSIP_PORT} lookup main proto 83",
        f"21249: from all ipproto tcp dport {GOSSIP_PORT} lookup main proto 83",
        f"21252: not from all fwmark {DIRECT_MARK:#x} lookup {DIRECT_MARK} proto 83",
    ]
    assert sorted(set_rules()) == sorted([f"21246: from fd00::1 lookup {DIRECT_MARK + index} proto 83", *shared])
    backend.apply((RemoveAddress(IPv6Interface("fd00::1/64")), AddAddress(IPv6Interface("fd00::2/64"))))
    assert f"21246: from fd00::2 lookup {DIRECT_MARK + index} proto 83" in set_rules()
    assert len(set_rules()) == 7
    backend.apply((RemoveRoute(PREFIXES[1], Table.OWN),))
    assert sorted(set_rules()) == sorted(shared)
    backend.apply((RemoveRoute(IPv6Network("::/0"), Table.UNMARKED),))
    assert set_rules() == []
    backend.close()


def rules_that_another_device_needs_stay(kind: str) -> None:
    near, far = opened(kind), opened(kind, spec(name="smeg-far", key=OTHER_KEY))
    near.apply((AddRoute(IPv6Network("::/0"), Table.UNMARKED),))
    far.apply((AddAddress(IPv6Interface("fd00::1/64")), AddRoute(PREFIXES[1], Table.OWN)))
    far.apply((AddRoute(PREFIXES[0], Table.UNMARKED),))
    assert len(set_rules()) == 7
    with_two_daemons = set_rules(gossip_port=7, own="smeg-far")
    assert (len(with_two_daemons), set_rules(own=NAME)) == (9, with_two_daemons)
    near.close()
    assert len(set_rules()) == 7
    assert far.read().unmarked_routes == (PREFIXES[0],)
    far.apply((RemoveRoute(PREFIXES[0], Table.UNMARKED),))
    assert len(set_rules()) == 1
    far.close()
    assert_nothing_left()


def addresses_outside_meshes_pass_by_the_tables_of_meshes(kind: str) -> None:
    run("ip", "link", "add", "wan", "type", "bridge")
    run("ip", "link", "set", "wan", "up")
    for address in ("2001:db8::1", "2001:db8:b::1"):
        run("ip", "address", "add", f"{address}/64", "dev", "wan")
    backend = opened(kind)
    offered = "2001:db8:b::/48"
    backend.apply((AddRoute(IPv6Network("::/0"), Table.UNMARKED),))
    around = [rule for rule in set_rules(offered) if rule.partition(":")[0] in ("21245", "21250", "21251", "21253")]
    assert around == [
        "21245: from 2001:db8::/64 goto 21253 proto 83",
        f"21250: not from all fwmark {DIRECT_MARK:#x} lookup {DIRECT_MARK} suppress_prefixlength 0 proto 83",
        "21251: from 2001:db8:b::/64 goto 21253 proto 83",
        "21253: from all nop proto 83",
    ]
    # An address of the host from which containers send, and an address in a network of which a part is offered to
    # members.
    for address, source in (("fd00:c::1/64", "fd00:c::1"), ("2001:db8:a::1/32", "2001:db8:a::1")):
        run("ip", "address", "add", address, "dev", "wan")
        assert f"21245: from {source} goto 21253 proto 83" in set_rules(offered)
    run("ip", "link", "del", "wan")
    assert not any("goto" in rule or "nop" in rule for rule in set_rules())
    run("ip", "-batch", "-", given="".join(f"address add 2001:db8::{number:x}/128 dev lo\n" for number in range(200)))
    assert [rule for rule in set_rules() if "goto" in rule] == ["21245: from 2001:db8::/64 goto 21253 proto 83"]
    backend.close()
    assert_nothing_left()


def while_a_member_offers_a_network_that_this_host_is_in_its_address_there_knows_no_mesh(kind: str) -> None:
    run("ip", "link", "add", "lan", "type", "bridge")
    run("ip", "link", "set", "lan", "up")
    run("ip", "address", "add", "fd07::5/64", "dev", "lan")
    run("ip", "-6", "route", "add", "default", "via", "fd07::1")
    backend = opened(kind)
    into, office = PREFIXES[0], IPv6Network("fd07::/48")
    backend.apply((AddAddress(IPv6Interface("fd00::1/128")), AddRoute(into), AddRoute(PREFIXES[1], Table.UNMARKED)))
    backend.limit_packet_sizes({(Table.MAIN, IPv6Network("fd00:1::8")): 1300})

    def way(*options: str) -> str:
        """The interface through which packets to a member leave."""
        words = run("ip", "-6", "route", "get", "fd00:1::8", *options).split()
        return words[words.index("dev") + 1]

    backend.apply((AddRoute(office, Table.UNMARKED),))
    assert way() == NAME, "the routes stay in the main table until a rule leads to the other table"
    plain = set_rules()
    assert backend.read().has_misplaced_routes
    assert way("from", "fd07::5") == NAME
    for _ in range(2):
        backend.apply((AddRoute(office, Table.UNMARKED),))
        assert [way("from", "fd07::5"), way("from", "fd00::1"), way()] == ["lan", NAME, NAME]
        assert "mtu 1300" in run("ip", "-6", "route", "get", "fd00:1::8")
        state = backend.read()
        assert (state.routes, state.has_misplaced_routes) == ((into,), False)
        backend.apply((AddRoute(PREFIXES[2]), RemoveRoute(PREFIXES[2])))
        assert backend.read() == state
        run("ip", "address", "del", "fd07::5/64", "dev", "lan")
        assert backend.read().has_misplaced_routes, "the main table is as good again"
        run("ip", "address", "add", "fd07::5/64", "dev", "lan")
        assert not backend.read().has_misplaced_routes
        backend.apply((RemoveRoute(office, Table.UNMARKED),))
        assert set_rules() == plain
        assert way("from", "fd07::5") == NAME
    backend.close()
    assert_nothing_left()


def a_rule_that_somebody_removed_is_missed_and_comes_back(kind: str) -> None:
    backend = opened(kind)
    wish = first_wish(backend.read())
    backend.apply(difference(backend.read(), wish, {}))
    whole = set_rules()
    for priority in (21252, 21246, 21248):
        run("ip", "-6", "rule", "del", "priority", str(priority))
        assert sorted(set_rules()) == sorted(whole)
    run("ip", "-6", "route", "del", "default", "table", str(DIRECT_MARK))
    assert backend.read().unmarked_routes == (PREFIXES[2],)
    backend.close()
    assert_nothing_left()


def wireguards_packets_bear_the_mark_also_after_somebody_took_it(kind: str) -> None:
    backend = opened(kind)
    assert run("wg", "show", NAME, "fwmark").strip() == f"{DIRECT_MARK:#x}"
    run("wg", "set", NAME, "fwmark", "7")
    state = backend.read()
    assert state.fwmark == 7
    backend.apply(difference(state, replace(state, fwmark=DIRECT_MARK), {}))
    assert backend.read().fwmark == DIRECT_MARK
    backend.close()


def rules_that_a_killed_daemon_left_go_when_the_next_begins(kind: str) -> None:
    for priority, table in ((21246, DIRECT_MARK + 4711), (21250, DIRECT_MARK), (21252, DIRECT_MARK)):
        place = ["table", str(table), "priority", str(priority), "protocol", str(PROTOCOL)]
        run("ip", "-6", "rule", "add", "from", "fd00::77", *place)
    run("ip", "-6", "rule", "add", "from", "fd00::78", "table", "4711", "priority", "21249")
    backend = opened(kind)
    assert set_rules() == []
    assert "fd00::78" in run("ip", "-6", "rule"), "what is not ours stays"
    backend.close()


ROUTE_CHECKS = (
    packets_to_some_addresses_can_be_smaller_and_nobody_takes_that_for_a_route,
    rules_lead_to_the_tables_that_hold_routes_in_the_order_that_counts,
    rules_that_another_device_needs_stay,
    addresses_outside_meshes_pass_by_the_tables_of_meshes,
    while_a_member_offers_a_network_that_this_host_is_in_its_address_there_knows_no_mesh,
    a_rule_that_somebody_removed_is_missed_and_comes_back,
    wireguards_packets_bear_the_mark_also_after_somebody_took_it,
    rules_that_a_killed_daemon_left_go_when_the_next_begins,
)
