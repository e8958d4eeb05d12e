"""The language of scripts: from YAML text to values, and back.

A script has the event `power-off: 2 of peers`:

1. `reading.py` finds the verb's class in `actions.py`. The keys that it takes follow from its fields (`tables.py`).
2. `2 of peers` becomes a selector (`selectors.py`). Its hosts are chosen only when the event happens.
3. `checking.py` makes sure that a group `peers` exists. All mistakes are reported together, each with its line.
4. The result is a `Script` (`model.py`), which `writing.py` can turn into text again.

`actions.py` says how to add a verb.
"""
