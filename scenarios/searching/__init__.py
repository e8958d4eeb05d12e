"""Finds scripts that fail, and shrinks them.

commands   `smeg-scenario draw`, `soak` and `shrink`
drawing    makes a script from a seed, with the faults of `drawn_faults`
soaking    plays one such script after another, each by `attempt`
shrinking  finds the smallest version of a script that still fails, among those of `reductions`
"""
