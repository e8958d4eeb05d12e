"""Finds scripts that fail, and shrinks them.

A user runs `smeg-scenario soak` (`commands.py`):

1. `soaking.py` has `random_scripts.py` make a random script from each seed, and `attempt.py` play it in the simulated
   world.
2. One script fails. `shrinking.py` plays smaller versions of it (`reductions.py`), and goes on with each that still
   fails in the same way.
3. The script and its smallest version are kept as files, which `smeg-scenario run` plays again.
"""
