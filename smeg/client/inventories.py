"""Turns the members of a mesh into an inventory for Ansible, and into service discovery targets for Prometheus.

Failed members are included, because a machine that is missing from the list raises no alert. Quarantined members (those
whose join token was used more often than allowed) are left out.

Ansible evaluates templates in inventory variables, so free text from members is never put into them.
"""

import re
from collections import Counter
from collections.abc import Collection
from typing import Any, TypedDict

from smeg.commands.declaration import Ask
from smeg.commands.members import MEMBERS, MemberRow
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.errors import LocalError
from smeg.util.dns_labels import is_label, label_or_text

_RESERVED_NAMES = ("all", "ungrouped", "localhost")
"""A host with one of these names would get the tasks that are meant for all hosts, or for Ansible's own machine."""
_EXPORTED_FIELDS = ("node", "role", "state", "version", "dead_since", "ephemeral", "ipv4")
"""The fields of a member that become variables and labels."""


class TargetGroup(TypedDict):
    targets: list[str]
    labels: dict[str, str]


def inventory(ask: Ask, mesh: str) -> dict[str, Any]:
    """The output that Ansible expects of an inventory script: the groups, and `_meta` with the host variables. Every
    group name contains `_`, so it cannot collide with a member's name."""
    _, hosts = _hosts(ask, mesh)
    groups: dict[str, list[str]] = {"state_alive": []}
    variables = {}
    for name, row in hosts.items():
        tags = _tags(row)
        exported = {f"smeg_{field}": row.get(field) for field in _EXPORTED_FIELDS}
        variables[name] = {"ansible_host": row["address"], "smeg_tags": tags, **exported}
        for group in (f"state_{row['state']}", f"role_{row['role']}", *(f"tag_{tag}" for tag in tags)):
            groups.setdefault(group.replace("-", "_"), []).append(name)

    output: dict[str, Any] = {group: {"hosts": names} for group, names in sorted(groups.items())}
    output["_meta"] = {"hostvars": variables}
    return output


def as_inventory_file(output: dict[str, Any]) -> dict[str, Any]:
    """The result of `inventory` in the form of a YAML or JSON file."""
    groups = {name: {"hosts": dict.fromkeys(group["hosts"])} for name, group in output.items() if name != "_meta"}
    return {"all": {"hosts": output["_meta"]["hostvars"], "children": groups}}


def targets(ask: Ask, mesh: str, port: int | None, service: str | None, tags: Collection[str]) -> list[TargetGroup]:
    """The targets for `file_sd` and `http_sd`: the members with all of these tags, at `port` or at the port with which
    they announce the TCP service `service`. Raises `LocalError`."""
    if (port is None) == (service is None):
        raise LocalError("bad-argument", "give either a port or a service", "for example, the port of metricsListen")
    mesh_name, hosts = _hosts(ask, mesh)
    wanted = set(map(label_or_text, tags))

    groups: list[TargetGroup] = []
    for name, row in hosts.items():
        if not wanted.issubset(_tags(row)):
            continue
        target_port = port or _port_of(row, service or "")
        if target_port:
            groups.append({"targets": [f"[{row['address']}]:{target_port}"], "labels": _labels(mesh_name, name, row)})
    return groups


def _hosts(ask: Ask, mesh: str) -> tuple[str, dict[str, MemberRow]]:
    """The name of the mesh, and its members by unique host names, sorted. Members with the same name all get an id
    suffix, so that Ansible never sends one host's secrets to the other."""
    member_list = ask(MEMBERS({"mesh": mesh}))
    rows = [row for row in member_list["members"] if row["state"] != "quarantined"]
    counts = Counter(row["name"] for row in rows)

    def unique_name(row: MemberRow) -> str:
        name = row["name"]
        is_unambiguous = counts[name] == 1 and name not in _RESERVED_NAMES
        if is_unambiguous and is_label(name) and label_or_text(name) == name:
            return name
        ascii_name = re.sub("[^a-z0-9]+", "-", name.lower()).strip("-")
        return f"{ascii_name}_{row['node'][:SHORT_ID_LENGTH]}"

    return member_list["mesh"]["name"], {unique_name(row): row for row in sorted(rows, key=unique_name)}


def _tags(row: MemberRow) -> list[str]:
    return sorted({label_or_text(tag) for tag in row["tags"] if is_label(tag)})


def _port_of(row: MemberRow, service: str) -> int | None:
    wanted = (service.lower(), "tcp")
    return next((each["port"] for each in row["services"] if (each["name"], each["protocol"]) == wanted), None)


def _labels(mesh: str, name: str, row: MemberRow) -> dict[str, str]:
    """A target's labels. Prometheus drops `__meta_` labels after relabelling, so a new state starts no new series."""
    values = {field: row.get(field) for field in _EXPORTED_FIELDS}
    fields = {field: str(value).lower() for field, value in values.items() if value is not None}
    fields |= {"mesh": mesh, "tags": f",{','.join(_tags(row))},"}
    return {"instance": name, **{f"__meta_smegmesh_{field}": value for field, value in fields.items()}}
