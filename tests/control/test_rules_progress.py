"""The answers that a command polls while it waits for new rules."""

from actors.control.reports.access.rules_progress import MAX_LISTED, guest_filters


def members(count: int, **fields: object) -> list:
    usual = {"alive": True, "state": "enforced", "problem": "", "has_tunnels": True, "needs_nftables": False}
    return [{"name": f"m{number}", **usual, "lists_addresses": False, **fields} for number in range(count)]


def test_the_answer_about_guests_does_not_grow_with_the_mesh() -> None:
    answer = guest_filters([*members(2000), *members(1000, alive=False, state="off")])
    assert (answer["waiting"], len(answer["first"])) == (2000, MAX_LISTED)
    assert len(answer["offline"]) < 200


def test_nobody_waits_for_members_that_list_addresses_or_give_up_their_tunnels() -> None:
    rows = [*members(1, lists_addresses=True), *members(1, has_tunnels=False), *members(1, needs_nftables=True)]
    assert guest_filters(rows) == {"waiting": 0, "first": [], "offline": ""}
