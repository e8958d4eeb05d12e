"""What was applied on a host, and how that is judged."""

from actors.host.outcome import ApplyResult, Outcome
from smeg.errors import Problem
from smeg.problems.nftables import NftError
from tests.host.hosts import Case

NO_NFT = NftError("nft is not installed", is_missing=True)


def outcome(case: Case, refused: str = "nothing", dns: Problem | None = None, **errors: object) -> Outcome:
    """`refused`: the kernel does not accept the settings whose names begin with this."""
    layout, plan = case.planned()
    wanted = (case.plan(is_filtered=False) if "table_error" in errors else plan).sysctls
    kernel = {**case.facts.sysctls, **{name: value for name, value in wanted.items() if not name.startswith(refused)}}
    return Outcome(layout, plan, ApplyResult(sysctls=kernel, **errors), dns)


def judged(found: Outcome) -> tuple[set, set, set[str]]:
    """The offers that work, those that have failed, and the codes of the problems."""
    ((checked, _),) = found.offers
    return set(checked.checked - checked.failed), set(checked.failed), {each.code for each in found.problems}
