"""Parses, validates and writes the YAML language of scenario scripts.

For the event `power-off: 2 of peers`:
1. `reading.py` finds the class of the verb `power-off` in `actions.py`. Its fields define its keys (`tables.py`).
2. `2 of peers` becomes a selector (`selectors.py`), which is resolved to hosts only when the event happens.
3. `checking.py` verifies that a group `peers` exists. All errors are reported together, each with its line.
4. The result is a `Script` (`model.py`), which `writing.py` can serialise again.

`actions.py` says how to add a verb.
"""
