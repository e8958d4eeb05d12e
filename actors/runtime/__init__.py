"""Runs the actors: `threads.py` with pykka in the daemon, and `virtual.py` in the simulator.

Both queue an actor's messages in a bounded inbox (`inbox.py`), and hand them one by one to the actor's base class in
`base.py`. That class routes the results by the table in `wiring.py`, which says who receives what. Read these two
first.
"""
