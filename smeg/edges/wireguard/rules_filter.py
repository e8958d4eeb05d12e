"""The names of `rules_table` that `tests/measuring/rules.py` imports from here."""

from smeg.edges.wireguard.rules_table import RulesFilter, changing, open_filter, replacing, rules_filter

__all__ = ["RulesFilter", "changing", "open_filter", "replacing", "rules_filter"]
