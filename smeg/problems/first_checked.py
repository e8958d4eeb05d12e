"""Says which problems a former version may have had without reporting them, so that `upgrade` does not blame the new
version for an existing fault. `docs/reference/problems.md` says what each code means.
"""

from smeg.problems.catalogue import KINDS

OWN_FAILURES = """
    actor-down actor-stuck database-damaged device-failed exit-ambiguous exit-open exit-stays exit-untranslated
    helper-failed host-not-set-up key-file-damaged mesh-damaged mesh-newer no-backend no-permission rules-closed
    rules-outdated store-failed subnet-conflict
"""
"""These codes say that the daemon fails or refuses its own work, which any new version may cause."""
NEW_CHECKS = """
    conntrack-full forwarding-dropped hidden-problem not-delivered own-traffic-dropped route-filter-empty
    unsupported-version
"""
"""The problems that 2.0.0 does not detect, or detects in fewer situations, together with the codes of their causes."""
_OLDEST_SUPPORTED = [2, 0, 0]


def was_undetected_in(code: str, former_version: str) -> bool:
    """Whether `former_version` may have had no check for this problem. An unsupported one may have lacked any."""
    if code not in KINDS or code in OWN_FAILURES.split():
        return False
    return code in NEW_CHECKS.split() or _parse_version(former_version) < _OLDEST_SUPPORTED


def _parse_version(version: str) -> list[int]:
    return [int(part) for part in version.split(".") if part.isdecimal()]
