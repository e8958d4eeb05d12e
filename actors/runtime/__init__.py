"""Runs the actors: `threads.py` with pykka in the daemon, and `virtual.py` in the simulator.

Both queue an actor's messages in a bounded inbox (`inbox.py`), and hand them one by one to the actor's base class in
`base.py`. That class sends the results to the actors that subscribe to them in their mailboxes (`mailbox.py`,
`wiring.py`). Read `mailbox.py` and `base.py` first.
"""
