"""Logs in to members over ssh, and decides which host name may select each member's settings in ssh_config.

Members choose their own names, and could pick one to get another host's ssh settings. So a name is used only under the
mesh's DNS zone, and only if it is unambiguous.
"""

from collections.abc import Mapping, Sequence

from smeg.client.configuring import config_or_defaults
from smeg.client.remote.members import address_of
from smeg.client.remote.own_node import LocalNode
from smeg.client.ssh.accounts import ssh_accounts
from smeg.client.ssh.connection import Connection
from smeg.client.ssh.logins import log_in_to_member
from smeg.client.ssh.settings import MeshNames, Setting
from smeg.commands.members import MemberList, MemberRow
from smeg.commands.names import LIST_NAMES, NameRow
from smeg.commands.node import STATUS
from smeg.model.membership.name_resolution import Candidate, NameResolver
from smeg.util.dns_labels import is_label


class MemberLogins:
    """`user`, `keys` and `ports` (by member id) are from the command line. The constructor queries the daemon."""

    def __init__(
        self, local: LocalNode, listing: MemberList, user: str | None, keys: Sequence[Setting], ports: Mapping[str, int]
    ) -> None:
        self._accounts = ssh_accounts()
        self._mesh = listing["mesh"]["id"]
        self._user = user
        self._keys = keys
        self._ports = ports
        self.zone = _zone_of(local, listing)
        records = local.ask(LIST_NAMES({"mesh": self._mesh}))["names"]
        self._names = unambiguous_names(listing, records, self.zone)

    def log_in(self, member: MemberRow) -> Connection:
        """Raises `LocalError`."""
        node = member["node"]
        settings = [*self._keys, *([Setting("port", str(self._ports[node]))] if node in self._ports else [])]
        names = MeshNames(self._names.get(node), node, self.zone)
        return log_in_to_member(self._accounts, node, address_of(self._mesh, member), self._user, settings, names)


def unambiguous_names(listing: MemberList, records: Sequence[NameRow], zone: str) -> dict[str, str]:
    """The members' names by id, without names that also match another member, a device or a DNS record."""
    rows = listing["members"]
    devices = listing["statics"]
    resolver = NameResolver([  # A lookup returns each match's first argument: a node id, or else a placeholder.
        *(Candidate(row["node"], id=row["node"], names=(row["name"], row["alias"])) for row in rows),
        *(Candidate("a device", id="", names=(device["name"],)) for device in devices),
        *(Candidate(row["node"] or "a machine", "", names=(row["name"].removesuffix(f".{zone}"),)) for row in records),
    ])  # fmt: skip
    labelled = ((row["node"], row["name"]) for row in rows if is_label(row["name"]))
    return {node: name for node, name in labelled if set(resolver.meanings(name)) == {node}}


def _zone_of(local: LocalNode, listing: MemberList) -> str:
    """The mesh's DNS zone, such as `home.smeg`. It uses the mesh's id if two meshes have the same name."""
    mesh = listing["mesh"]
    same_name = [each for each in local.ask(STATUS({}))["meshes"] if each["name"] == mesh["name"]]
    return f"{mesh['name'] if len(same_name) == 1 else mesh['id']}.{config_or_defaults().dns_zone}"
