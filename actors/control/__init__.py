"""Serves the control socket, at which every command arrives, and answers the read-only ones itself.

- Owns: the control socket, and a cache of the other actors' states, which is everything that `status` shows.
- Read first: `actor.py`.

`reports/` builds the responses from the cache, and `stuck_actors.py` detects an actor that hangs.
"""
