"""The configuration file: its keys, how it is read, and which changes take effect at once.

`keys` declares every key, and says how to add one. `configuration` has `parse`.
"""

from smeg.moved import departed

__getattr__ = departed(__name__)
