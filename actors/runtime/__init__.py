"""Holds the two runtimes of the actors: `threads.py` in the daemon, and `virtual.py` in the simulator.

Both queue an actor's messages in `inbox.py`, and hand them one by one to the actor's base class in `base.py`. That
class routes the results by the table in `wiring.py`.
"""
