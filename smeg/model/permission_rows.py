"""Describes the permissions of a certificate in the responses to commands."""

from functools import lru_cache
from ipaddress import IPv6Network

from smeg.commands.members import MemberPermissions
from smeg.documents.certificates import Grant
from smeg.model.addressing.ipv4 import unmapped


def grant_as_json(grant: Grant) -> MemberPermissions:
    return {"role": grant.role.value, "prefixes": list(map(_prefix_text, grant.prefixes)), "exit": grant.exit}


@lru_cache(maxsize=1024)
def _prefix_text(prefix: IPv6Network) -> str:
    return str(unmapped(prefix))
