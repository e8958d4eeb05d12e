"""Chooses the name of a device's config file. wg-quick and the apps use it as the tunnel name, which is restricted."""

import re
from hashlib import blake2s
from unicodedata import normalize

from smeg.util.dns_labels import readable

MAX_TUNNEL_NAME = 15
SPARE_SUFFIX = "-spare"
_VALID_FILE_NAME = re.compile(rf"[A-Za-z0-9_=+.-]{{1,{MAX_TUNNEL_NAME}}}\.conf")
_RESERVED_BY_WINDOWS = re.compile(r"(con|prn|aux|nul|com[1-9]|lpt[1-9])\.", re.IGNORECASE)


def is_valid_file_name(file: str) -> bool:
    return _VALID_FILE_NAME.fullmatch(file) is not None and _RESERVED_BY_WINDOWS.match(file) is None


def file_name(device: str, suffix: str = "") -> str:
    """A valid file name for the DNS label `device`. If it must be altered, a hash keeps similar names distinct."""
    name = readable(device)
    if is_valid_file_name(unchanged := f"{name}{suffix}.conf"):
        return unchanged
    ending = f"-{blake2s(device.encode(), digest_size=2).hexdigest()}{suffix}"
    letters = normalize("NFKD", name).encode("ascii", "ignore").decode().strip("-") or "device"
    return f"{letters[: MAX_TUNNEL_NAME - len(ending)].rstrip('-')}{ending}.conf"
