"""What tests need that run `nft` in a namespace."""

from pathlib import Path

TOP = Path(__file__).parents[2]
PATIENT = """
from smeg.edges.system import commands
from smeg.edges.firewalls import nftables
nftables.TIMEOUT_SECONDS = 200.0
commands.run.__defaults__ = "", 200.0
"""
"""Gives programs more time. On a busy or emulated machine, `nft` may need long for the kernel to load its modules."""
