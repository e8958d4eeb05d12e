"""The actors, and the two runtimes that run them.

An actor owns one core (`smeg/core.py`) or one piece of the outside world, and translates between it and messages. It
never calls another actor and never waits for one.
"""

from smeg import moved

moved.install()
