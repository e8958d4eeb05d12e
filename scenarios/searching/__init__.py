"""Searches for failures by running random scripts in the simulator, and shrinks the failing ones.

For `smeg-scenario soak` (`commands.py`):
1. `soaking.py` has `random_scripts.py` generate a script for each seed, and `attempt.py` run it.
2. If a script fails, `shrinking.py` runs smaller versions of it (`reductions.py`), and continues with each that still
   fails in the same way.
3. The script and its smallest version are saved as files for `smeg-scenario run`.
"""
