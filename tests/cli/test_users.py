"""The users of an exit node are those that say so now. Its log only adds those that cannot say."""

import pytest

from smeg.client.users import users_of
from smeg.errors import LocalError

SUBNETS = {"192.168.30.0/24": "192.168.30.20", "fd20:30::/64": "fd20:30::20"}


def usages(exits, logged=(), phone_of=None, has_log=True, incomplete=(), **question):
    """Asks on `vps` about `gate`. `exits` has each member's exit nodes, or None if it does not answer."""
    exits = {"vps": [], "gate": [], **exits}
    rows = {
        name: {"node": name[0] * 52, "name": name, "self": name == "vps", "admin": True, "exit": True, "state": "alive"}
        for name in exits
    }
    for row in rows.values():
        row["shares"] = list(SUBNETS) if row["name"] == "gate" else []
    by_id = {row["node"]: row for row in rows.values()}
    mesh = {"id": "home", "name": "home"}
    phone = {"name": "phone", "peer": phone_of and rows[phone_of]["node"], "uses_exit": True, "disabled": False}
    connections = [{"from": source, "to": to, "port": "", "result": "allowed", "age": 5} for source, to in logged]
    shares = [{**rows["gate"], "mesh": "home", "network": each, "range": ""} for each in SUBNETS]

    def report(name):
        if exits[name] is None:
            raise LocalError("peer-refused", "no answer")
        return {"problems": [], "notes": [], "exits": [rows[each]["node"] for each in exits[name]], "path": None}

    def ask(call, /):
        said = call.arguments
        match call.name:
            case "show":
                return {"mesh": mesh, "member": (rows | by_id)[said["name"]]}
            case "members":
                return {"mesh": mesh, "members": list(rows.values()), "statics": [phone] if phone_of else []}
            case "shares":
                return {"shares": shares}
            case "judge-connections":
                return {"connections": connections, "incomplete": incomplete}
            case "member-report":
                return report("vps")
        if said["name"] == "member-report":
            return {"result": report(by_id[said["node"]]["name"])}
        page = {"not_recorded": None if has_log else "off", "covers": 66, "incomplete": [], "rows": [], "more": False}
        return {"result": page}

    return users_of(ask, "home", "gate", **question)


@pytest.mark.parametrize(
    ("used", "has_sent", "users", "unknown"),
    [
        ([], True, [], []),
        (["gate"], False, ["laptop"], []),
        (None, True, ["laptop"], []),
        (None, False, [], ["laptop"]),
    ],
)
def test_a_members_own_word_counts_more_than_the_log(used, has_sent, users, unknown):
    (usage,) = usages({"laptop": used}, [("laptop", "internet")] * has_sent, exit_=True)
    assert (usage["users"], usage["unknown"]) == (users, unknown)


def test_an_address_without_a_name_is_a_user_only_in_a_shared_subnet():
    (usage,) = usages({}, [("10.215.39.158", "internet"), ("192.168.30.20", "internet")], exit_=True)
    assert usage["users"] == ["192.168.30.20"]


def test_those_behind_a_user_lose_the_exit_node_too():
    (usage,) = usages({"vps": ["gate"], "laptop": ["vps"], "nas": None}, phone_of="vps", exit_=True)
    assert usage["loss"] == (
        "laptop, phone, vps would lose internet access through gate. Whether nas would lose it is unknown."
    )


@pytest.mark.parametrize(("subnet", "address"), SUBNETS.items())
def test_a_subnet_has_only_the_users_of_its_addresses(subnet, address):
    logged = [("laptop", address), ("nas", "gate"), ("nas", "192.168.31.1")]
    for question in ({"subnet": subnet}, {"prefixes": [subnet]}):
        assert [each["loss"] for each in usages({}, logged, **question)] == [
            f"laptop would lose {subnet} through gate."
        ]
    assert len(usages({}, logged, prefixes=["::/0"])) == 2
    assert usages({}, logged, prefixes=["192.168.30.0/25", "no network"]) == []


def test_an_unused_subnet_has_the_time_that_the_log_covers():
    (usage,) = usages({}, subnet="192.168.30.0/24")
    assert usage["loss"].endswith("was recorded in the last 1m 6s.")


def test_a_source_whose_connections_are_not_all_recorded_is_unknown():
    (usage,) = usages({}, incomplete=["laptop"], subnet="192.168.30.0/24")
    assert usage["loss"].endswith("Whether laptop would lose it is unknown.")


def test_a_missing_log_does_not_mean_that_nobody_is_a_user():
    for usage in usages({}, has_log=False, exit_=True, prefixes=["::/0"]):
        assert usage["summary"].startswith("unknown: connections to gate are not recorded")
