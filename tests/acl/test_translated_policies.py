"""The rules in the guide for users of Tailscale and Nebula allow what the policies beside them allow, and no more."""

from itertools import permutations

from smeg.acl.effective_rules import EffectiveRules
from smeg.acl.signed_rules import check
from tests.acl.entities import EXIT, member
from tests.acl.questions import connection_check
from tests.acl.random_meshes import HOME, MESHES
from tests.helpers.pasting import blocks

GUIDE = "docs/guides/from-tailscale.md"
PORTS = {"22/tcp", "22/udp", "80/tcp", "443/tcp", "443/udp", "5432/tcp", "5432/udp", "icmp"}


def allowed(heading: str, tags: dict[str, list[str]]) -> dict[tuple[str, str], set[str]]:
    """The open ports for each pair that has any, under the last block of YAML in this section."""
    entities = [*(member(name, number, *tags[name]) for number, name in enumerate(tags, 1)), EXIT]
    checked = check(blocks(f"{GUIDE}#{heading}", "yaml")[-1], entities, {})
    assert (checked.mistakes, checked.warnings) == ([], [])
    question = connection_check(EffectiveRules(checked.signed), entities, HOME, MESHES)
    pairs = [*permutations(tags, 2), *((name, "internet") for name in tags)]
    found = {pair: {port for port in PORTS if question.answer(*pair, port)["allowed"]} for pair in pairs}
    return {pair: ports for pair, ports in found.items() if ports}


def test_a_person_of_tailscale_becomes_an_owner() -> None:
    tags = {"ada-1": ["user--ada"], "ada-2": ["user--ada"], "bo-1": ["user--bo"]}
    tags |= {"guest": [], "www": ["web"], "sql": ["db"]}
    of_developers = {"22/tcp", "22/udp", "443/tcp", "443/udp", "icmp"}
    assert allowed("Translate a Tailscale ACL", tags) == {
        ("ada-1", "www"): of_developers,
        ("ada-2", "www"): of_developers,
        ("bo-1", "www"): of_developers,
        ("www", "sql"): {"5432/tcp", "icmp"},
        ("ada-1", "internet"): PORTS,
        ("ada-2", "internet"): PORTS,
    }


def test_only_a_machine_in_both_groups_of_nebula_gets_ssh() -> None:
    tags = {"both": ["laptop", "ops", "ops-laptop"], "only-laptop": ["laptop"], "only-ops": ["ops"], "www": ["web"]}
    assert allowed("Translate a Nebula firewall", tags) == {
        ("both", "www"): {"22/tcp", "443/tcp"},
        ("only-laptop", "www"): {"443/tcp"},
    }
