"""The configuration file: its keys, how it is read, and which changes take effect at once.

`keys` declares every key, and is the only file to change here for a new one. `configuration` has `parse`.
"""

from smeg.moved import departed

__getattr__ = departed(__name__)
