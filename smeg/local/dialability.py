"""The former place of some names in `smeg.local.reachability`."""

from smeg.local.reachability import Dialability, outcome

__all__ = ["Dialability", "outcome"]
