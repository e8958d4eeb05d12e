"""Defines limits on command arguments. Both `smeg/commands/` and the layers above it check them."""

_DAY_SECONDS = 24 * 3600

MAX_USES = 100_000
"""The most nodes that can join with one token."""
ADMIN_CERTIFICATE_LIFETIME = 10 * 365 * _DAY_SECONDS
"""Seconds for which a mesh's first admin certificate is valid, and so the longest lifetime of a membership."""
MAX_OVERLAP = 30 * _DAY_SECONDS
"""Seconds for which the old WireGuard key may stay valid after a key rotation."""
JOURNAL_SECONDS = 30 * _DAY_SECONDS
"""For how long the changes of an admin can be undone."""
LONGEST_PAUSE = _DAY_SECONDS
"""Seconds for which `exit off --for` can let traffic bypass the exit node."""
SHORTEST_ALERT_DELAY = 10
LONGEST_ALERT_DELAY = 7 * _DAY_SECONDS
"""The range of `notify add --after`, in seconds."""
MAX_ALERT_SELECTORS = 256
"""The most names and tags in each of `notify add --watch` and `--ignore`."""
