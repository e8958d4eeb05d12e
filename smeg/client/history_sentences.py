"""Puts the entries of the audit log into words, for `history`, `recover` and the REST API alike."""

from smeg.commands.admins import HistoryRow
from smeg.commands.values import SHORT_ID_LENGTH

_SENTENCES = {
    "admitted": "{signer} added {subject}",
    "changed": "{signer} updated the certificate of {subject}",
    "evicted": "{signer} evicted {subject}",
    "left": "{subject} left the mesh",
    "admin-added": "{signer} made {subject} an admin",
    "admin-removed": "{signer} removed {subject} from the admins",
    "token-cancelled": "{signer} cancelled the {subject}",
    "rules-changed": "{signer} changed the access rules",
    "ipv4-changed": "{signer} changed the IPv4 setting",
    "tags-changed": "{signer} set the tags of {subject}",
    "reach-changed": "{signer} set the reach of {subject}",
    "owner-evicted": "{signer} evicted the person {subject}",
    "limit-changed": "{signer} changed the access of {subject}",
    "names-changed": "{signer} changed a DNS record",
    "device-added": "{signer} added the device {subject}",
    "device-renewed": "{signer} renewed the device {subject}",
    "device-disabled": "{signer} disabled the device {subject}",
    "device-enabled": "{signer} enabled the device {subject}",
    "device-removed": "{signer} removed the device {subject}",
    "device-evicted": "{signer} evicted the device {subject}",
}
"""The sentence for each kind of entry."""
_UNKNOWN_KIND = "{signer} signed {what} for {subject}"
"""For an entry from the daemon of a later release."""


def sentence(row: HistoryRow) -> str:
    template = _SENTENCES.get(row["what"], _UNKNOWN_KIND)
    if row["what"] == "admitted" and row["name"] == signer_of(row):
        # The founder of a mesh signs its own admission.
        template = "{subject} joined the mesh"
    sentence = template.format(signer=signer_of(row), subject=subject_of(row), what=row["what"])
    return f"{sentence}: {detail_of(row)}" if detail_of(row) else sentence


def subject_of(row: HistoryRow) -> str:
    return row.get("subject") or row["name"] or row["id"][:SHORT_ID_LENGTH]


def signer_of(row: HistoryRow) -> str:
    return row["by"] or row["signer"][:SHORT_ID_LENGTH]


def detail_of(row: HistoryRow) -> str:
    return row.get("summary", row["detail"])
