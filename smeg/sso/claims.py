"""Extracts what the policy needs from an ID token and from UserInfo, and derives a person's id and name."""

import re
from collections.abc import Mapping
from hashlib import sha256
from typing import TypedDict, cast
from unicodedata import normalize

from smeg.documents.keys import base32
from smeg.model.settings import owners

_MAX_NAME = 20
_MAX_ADDRESS = 254


class Claims(TypedDict, total=False):
    groups: list[str]
    email: str
    """Empty unless it is verified."""
    hd: str
    """The account's Google Workspace domain."""
    name: str
    stated_address: str
    """Only for display, because it need not be verified."""


def read_claims(raw: Mapping[str, object], groups_claim: str) -> Claims:
    claims = Claims()
    groups = raw.get(groups_claim)
    if groups is not None:
        # Zitadel's roles are the keys of an object.
        listed = groups if isinstance(groups, list | dict) else [groups]
        claims["groups"] = [each for each in listed if isinstance(each, str)]

    email = raw.get("email")
    if isinstance(email, str):
        is_verified = raw.get("email_verified") in (True, "true")
        # Some characters, such as the Kelvin sign, become ASCII in lower case.
        claims["email"] = email.lower() if is_verified and email.isascii() else ""

    domain = raw.get("hd")
    if isinstance(domain, str) and domain.isascii():
        claims["hd"] = domain.lower()

    name = raw.get("preferred_username") or claims.get("email") or raw.get("name")
    if name:
        local_part = str(name).partition("@")[0]
        claims["name"] = as_label(local_part)

    stated = str(email or raw.get("preferred_username"))
    if "@" in stated and stated.isprintable():
        claims["stated_address"] = stated[:_MAX_ADDRESS]
    return claims


def address_of(claims: Claims) -> str:
    """The person's email address, for display. It may be empty."""
    if verified := claims.get("email"):
        return verified
    stated = claims.get("stated_address")
    return f"unverified: {stated}" if stated else ""


def combined(id_token: Claims, user_info: Claims) -> Claims:
    """The groups of UserInfo win, because some providers repeat the first ID token at each refresh."""
    groups = sorted(set(user_info.get("groups", id_token.get("groups", []))))
    email = id_token.get("email") or user_info.get("email", "")
    return {**user_info, **id_token, "groups": groups, "email": email}


def only_in(id_token: Claims, user_info: Claims) -> Claims:
    """The claims to keep for a refresh without an ID token. UserInfo stays the source of all that it has."""
    return cast("Claims", {name: value for name, value in id_token.items() if name not in user_info})


def owner_id(issuer: str, subject: str) -> str:
    """The tag that identifies a person, with 130 bits of a hash. All services derive the same."""
    return owners.SIGNED_IN + base32(sha256(f"{issuer}\0{subject}".encode()).digest())[:26]


def as_label(text: str) -> str:
    """A short DNS label of ASCII letters and digits, with single dashes. It may be empty."""
    plain = normalize("NFKD", text[:200]).encode("ascii", "ignore").decode().lower()
    return "-".join(re.findall("[a-z0-9]+", plain))[:_MAX_NAME].strip("-")
