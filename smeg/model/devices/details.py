"""Serialises the details of a device created by `device add`: everything beyond its name, key and expiry.

The device's peer publishes one annex per device, beside its device list, whose format is fixed. A device from
`export --static` has none. *File* means the WireGuard config file. A spare peer may have its own.
"""

from typing import Any

import msgspec
from msgspec import Struct

from smeg.documents.annex_readers import reads_json
from smeg.model.devices.files import FileInputs, FileOptions
from smeg.util.replacing import replace

LABEL_PREFIX = "device/"


class AdminAction(Struct, frozen=True):
    """A peer's record of an admin's command, for `admin remove --undo`."""

    admin: str
    """The id of the admin's key. A stolen key can be used from any node."""
    at: int
    """When the peer ran the command, in seconds since 1970."""


class DeviceDetails(Struct, frozen=True, omit_defaults=True):
    """This is stored and published as JSON. Readers ignore fields that they do not know."""

    wireguard: bytes
    """The key of the device. Details of an earlier device with the same name are ignored."""
    ipv4: str = ""
    """The IPv4 address in its config file, allocated by `numbers.py`."""
    added: int = 0
    """When its peer chose that address, in seconds since 1970."""
    exit: bool = False
    """Whether it uses the peer as an exit node."""
    spare: bytes = b""
    """The node key of the spare peer, if any."""
    spare_wireguard: bytes = b""
    """The WireGuard key of that peer, as the file has it."""
    proof: bytes = b""
    """Binds the device to its peer (`proofs.py`). Empty if the key was generated on the device."""
    file: FileInputs | None = None
    disabled: bool = False
    """A disabled device keeps its name and its addresses, but can only resolve public names."""
    withheld_spare: bytes = b""
    """Holds `spare_wireguard` while the device is disabled and that field is empty, as the stored form has it."""
    typed_name: str = ""
    """The name as the user wrote it, if that differs from its DNS label."""
    remote: bool = False
    """Whether an admin made its file on another machine. It then gets no more from its peer than a member does."""
    expires: int = 0
    """Set only in the annex of a device that is not in its peer's list."""
    key_made: AdminAction | None = None
    """The admin's command that added or last renewed the device. None if no admin ran it, or before 1.9.0."""
    last_enabled: AdminAction | None = None
    """The admin's command that last enabled the device, with the same exceptions. A renewal keeps this."""
    guest: bool = False
    """Announces the tag `guest`, because a member may know the device before its tags. Only the peer signs this, so it
    takes access away, and gives none."""
    failover: bool = False
    """Whether one file has both peers (`failover.py`)."""

    def with_disabled(self, disabled: bool) -> DeviceDetails:
        key = self.spare_wireguard or self.withheld_spare
        published, withheld = (b"", key) if disabled else (key, b"")
        return replace(self, disabled=disabled, spare_wireguard=published, withheld_spare=withheld)

    def fields(self) -> dict[str, Any]:
        fields: dict[str, Any] = msgspec.to_builtins(self)
        return fields


def label(name: str) -> str:
    return LABEL_PREFIX + name


def body(details: DeviceDetails) -> bytes:
    return msgspec.json.encode(details)


@reads_json(LABEL_PREFIX, DeviceDetails, otherwise=None, cached=4096)
def read_body(details: DeviceDetails) -> DeviceDetails | None:
    """Validate the annex body that the decorator has decoded. None if a displayed field has control characters."""
    file = details.file or FileInputs()
    texts = (details.ipv4, file.domain, file.endpoint, file.spare_endpoint, file.spare_address, *file.networks)
    options = file.options or FileOptions()
    user_input = (details.typed_name, options.endpoint, *options.networks, *options.dns)
    return details if all(text.isprintable() for text in (*texts, *user_input)) else None
