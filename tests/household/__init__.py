"""A household's week: `status` and `doctor` have to be silent while all works, and name the cause when it does not. See
`docs/internals/testing.md`.

`town.py` builds the networks, and `household.py` sets up the machines in them. `events.py` draws what happens next,
which leads to another `situation.py`. `observer.py` sends real requests and asks each machine. `claims.py` says which
words are true and which are due, and `judge.py` applies the time limits. `week.py` has the loop and the score.
"""
