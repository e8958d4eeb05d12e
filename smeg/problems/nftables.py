"""Maps a failure of `nft` to a remedy. All problems that `nft` can cause share these remedies."""

from msgspec import Struct

from smeg.problems.kind import DEFAULT_REMEDY, ProblemKind, Scope, Severity

INSTALL_HINT = "install nftables (`sudo apt install nftables`; other distributions use the same name)"
NFT_REMEDIES = {
    DEFAULT_REMEDY: "smeg-node tries again; `sudo nft list tables` shows whether nft works at all",
    "nft_missing": INSTALL_HINT,
    "nft_slow": "smeg-node tries again; `time nft list tables` shows whether nft is slow or hangs",
    "nft_refuses": "check that this host has nftables 1.0.2 and Linux 5.10 or later, and the modules of its running "
    "kernel: see `nft --version` and `ls /lib/modules/$(uname -r)`",
    "nft_crashes": "use the same version of nftables on the host and in its containers: before 1.1.2, nft can crash on "
    "sets that a later version has made",
    "nft_too_long": "in an unprivileged container, nft cannot enlarge its buffer for a large table: on the container's "
    "host, run `sudo sysctl net.core.wmem_default=4194304`",
}
_REMEDY_BY_OUTPUT = {
    "Segmentation fault": "nft_crashes",
    "Message too long": "nft_too_long",
    "syntax error": "nft_refuses",
    "not supported": "nft_refuses",
    "No such file or directory": "nft_refuses",
}
_OWNER_FLAG_UNSUPPORTED = ("libnftables", "syntax error", "not supported", "Invalid argument")
"""From the errors of a missing library, an old library and old kernels."""


class NftError(Struct, frozen=True):
    """Why a run of `nft` has failed."""

    text: str
    is_missing: bool = False
    has_timed_out: bool = False

    def __str__(self) -> str:
        return self.text


def nft_problem_kind(code: str, severity: Severity, scope: Scope, meaning: str, **remedies: str) -> ProblemKind:
    return ProblemKind(code, severity, scope, meaning, explains=(), **remedies, **NFT_REMEDIES)


def nft_remedy(error: NftError) -> str:
    if error.is_missing:
        return "nft_missing"
    if error.has_timed_out:
        return "nft_slow"
    return next((remedy for fragment, remedy in _REMEDY_BY_OUTPUT.items() if fragment in error.text), DEFAULT_REMEDY)


def owned_table_remedy(error: str) -> str:
    """The remedy of `tables-not-held`."""
    return "unsupported" if any(fragment in error for fragment in _OWNER_FLAG_UNSUPPORTED) else DEFAULT_REMEDY
