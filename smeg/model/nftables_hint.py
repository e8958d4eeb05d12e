"""The hint for a table of nftables that cannot be loaded."""

from __future__ import annotations

INSTALL_HINT = "install nftables (on Debian: `sudo apt install nftables`)"


def nftables_hint(error: str) -> str:
    """`error` is from running `nft`."""
    if "is not installed" in error:
        return INSTALL_HINT
    if "did not finish" in error:
        return "smeg-node tries again; `time nft list tables` shows whether nft is slow or hangs"
    return "smegmesh needs nftables 1.0.2 and Linux 5.10, or later ones; see `nft --version` and `uname -r`"
