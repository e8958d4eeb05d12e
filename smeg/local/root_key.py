"""The commands about the root key. `admins` carries them out."""

COMMANDS = frozenset({"root-use", "root-forget"})
