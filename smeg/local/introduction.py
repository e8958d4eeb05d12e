"""The former place of some names in `smeg.local.contacts`."""

from smeg.local.contacts import AGAIN, Introduction, introduce

__all__ = ["AGAIN", "Introduction", "introduce"]
