"""Whichever command of firewalld fails, that is reported, and the retry reaches the same state as without a failure."""

from contextlib import suppress
from copy import deepcopy
from ipaddress import IPv4Network

import pytest

from smeg.edges.firewalls.firewall_cmd import FirewalldError
from smeg.edges.firewalls.firewalld import Policy
from smeg.edges.system.commands import CommandResult
from smeg.model.host_setup.firewall_openings import Opening

SHARE = Opening("smeg0", 4, False, True, (), (IPv4Network("10.1.0.0/16"),))
RULE = 'rule family="ipv4" source address="10.1.0.0/16" accept'
EMPTY = {"ingress-zone": set(), "egress-zone": set(), "rich-rule": set()}
COMPLETE = {"ingress-zone": {"ANY"}, "egress-zone": {"ANY"}, "rich-rule": set()}


class Firewalld:
    """Imitates `firewall-cmd`. The next command with the argument `failing` fails, or only `loses_answer`."""

    def __init__(self):
        self.policies = {}
        self.zones = {"eth1": "internal"}
        self.failing, self.error, self.loses_answer = "", "Did not receive a reply", False

    def run(self, command, timeout=0):
        if not self.failing or not " ".join(command[1:]).startswith(self.failing):
            return self._answer(command)
        self.failing = ""
        if self.loses_answer:
            self._answer(command)
        return CommandResult("", self.error)

    def _answer(self, command):
        scope = "permanent" if "--permanent" in command else "runtime"
        options = dict(each.removeprefix("--").partition("=")[::2] for each in command[1:])
        option, value = list(options.items())[-1]
        policy, output = self.policies.get(scope), ""
        if policy is None and options.keys() & {"policy", "info-policy"}:
            return CommandResult("", "Error: INVALID_POLICY: smegmesh")
        match option:
            case "new-policy":
                assert policy is None
                self.policies[scope] = deepcopy(EMPTY)
            case "info-policy":
                zones = (f"  {key}s: {' '.join(policy[key])}\n" for key in ("ingress-zone", "egress-zone"))
                output = f"smegmesh\n{''.join(zones)}  rich rules: \n\t" + "\n\t".join(policy["rich-rule"])
            case "add-ingress-zone" | "add-egress-zone" | "add-rich-rule":
                policy[option.removeprefix("add-")].add(value)
            case "remove-rich-rule":
                policy["rich-rule"].remove(value)
            case "reload":
                self.policies["runtime"], self.zones = deepcopy(self.policies["permanent"]), {}
            case "get-active-zones":
                output = "".join(f"{zone}\n  interfaces: {name}\n" for name, zone in self.zones.items())
            case "get-zone-of-interface" if value not in self.zones:
                return CommandResult("", "no zone")
            case "add-interface" | "change-interface":
                self.zones[value] = options.get("zone", "public")
        return CommandResult(output, "")


@pytest.fixture
def firewalld(monkeypatch):
    made = Firewalld()
    for module in ("firewalld", "firewall_cmd"):
        monkeypatch.setattr(f"smeg.edges.firewalls.{module}.run", made.run)
    return made


def ensure(policy, *openings, manage=True):
    policy.ensure(openings, manage, is_alone=True)


@pytest.mark.parametrize("loses_answer", [False, True])
@pytest.mark.parametrize(
    "failing",
    [
        "--info-policy", "--permanent --info-policy", "--permanent --new-policy",
        "--permanent --policy=smegmesh --add-ingress", "--permanent --policy=smegmesh --add-egress",
        "--get-active-zones", "--reload", "--policy=smegmesh --add-rich-rule", "--zone=internal", "--add-interface",
    ],
)  # fmt: skip
def test_a_retry_takes_the_missing_steps(firewalld, failing, loses_answer):
    firewalld.failing, firewalld.loses_answer = failing, loses_answer
    policy = Policy()
    with pytest.raises(FirewalldError, match="reply"):
        ensure(policy, SHARE)
    ensure(policy, SHARE)
    assert firewalld.policies == {"permanent": COMPLETE, "runtime": {**COMPLETE, "rich-rule": {RULE}}}
    assert firewalld.zones == {"eth1": "internal", "smeg0": "public"}
    assert policy.commands_for_user(SHARE) == []


def test_a_loaded_policy_without_zones_opens_nothing_until_it_is_completed_without_a_reload(firewalld):
    half = {**EMPTY, "ingress-zone": {"public"}, "rich-rule": {RULE}}
    firewalld.policies = {"permanent": deepcopy(half), "runtime": deepcopy(half)}
    firewalld.failing = "--reload"
    policy = Policy()
    ensure(policy, SHARE, manage=False)
    assert policy.commands_for_user(SHARE)[0] == "firewall-cmd --permanent --policy=smegmesh --add-egress-zone=ANY"
    ensure(policy, SHARE)
    assert list(firewalld.policies.values()) == [{**half, "egress-zone": {"ANY"}}] * 2


def test_a_timeout_is_not_taken_for_a_missing_policy(firewalld):
    firewalld.failing = "--info-policy"
    with suppress(FirewalldError):
        ensure(Policy(), SHARE)
    assert firewalld.policies == {}


@pytest.mark.parametrize(
    ("failing", "is_restarted"),
    [
        ("--info-policy", False), ("--policy=smegmesh --remove", False),
        ("--info-policy", True), ("--policy=smegmesh --remove", True), ("--permanent --info-policy", True),
    ],
)  # fmt: skip
def test_a_rule_that_stays_is_reported_and_removed_by_the_retry(firewalld, failing, is_restarted):
    ensure(policy := Policy(), SHARE)
    policy = Policy() if is_restarted else policy
    firewalld.failing = failing
    with pytest.raises(FirewalldError):
        ensure(policy)
    ensure(policy)
    assert firewalld.policies["runtime"] == COMPLETE


def test_a_stopped_firewalld_has_no_rules_to_remove(firewalld):
    ensure(policy := Policy(), SHARE)
    firewalld.failing, firewalld.error = "--info-policy", "FirewallD is not running"
    ensure(policy)
