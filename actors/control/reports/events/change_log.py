"""Selects the fields of the audit log line for a command that changes something.

The fields are an allowlist, so a secret argument of a new command stays out of the log. Their names are those of the
commands' arguments and responses in `smeg/commands/`. Their values are copied without being interpreted.
"""

from collections.abc import Mapping

_LOGGED_ARGUMENTS = (
    "mesh", "name", "node", "alias", "role", "prefixes", "exit", "tags", "revoke", "ephemeral", "uses", "expires",
    "spare", "undo", "with_guests", "dead_for", "use", "or_direct", "local_names", "for", "offer", "network", "site",
    "both_ways", "range", "on", "trial", "domain", "target", "second", "lasts", "never_expires", "owner",
    "exceptions",
)  # fmt: skip
_LOGGED_RESPONSE_FIELDS = {"node": "node_id", "version": "version", "address": "address"}
"""Maps each field to its name in the log."""


def change_fields(command: str, arguments: Mapping[str, object], response: Mapping[str, object]) -> dict[str, object]:
    fields = {"command": command, **{name: arguments.get(name) for name in _LOGGED_ARGUMENTS}}
    fields |= {log_name: response.get(name) for name, log_name in _LOGGED_RESPONSE_FIELDS.items()}
    if command in ("invite", "cancel-token"):
        fields["token_id"] = response.get("id")
    return {name: value for name, value in fields.items() if value not in (None, "", [], ())}
