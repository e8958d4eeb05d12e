"""The names of `signed_rules` that `smeg/answers/rules.py` imports from here."""

from smeg.rules.signed_rules import Checked, Remarks, check

__all__ = ["Checked", "Remarks", "check"]
