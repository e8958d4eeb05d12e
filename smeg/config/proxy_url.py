"""Parses the URL of an HTTP proxy. No message or text of this module contains its password."""

import re
from contextlib import suppress
from dataclasses import dataclass, field
from urllib.parse import quote, unquote, urlsplit

from smeg.documents.endpoints import Endpoint

_PROXY_KEY = r"(?i)(^|[ _])proxy:"
_PROXY_PASSWORD = r"(?i)(proxy: \W*(?:\w+://)?[^\s:]+:)(?:.*@|\S+)"
"""The group ends with `USER:`. The rest is the password, up to the last `@`, or up to a space if that was cut off."""
_URL = r"(?i)(https?://)(?![;,)] |\);)\S+?(?=['\"]?[;,]?(?:\s|$))"
"""The group is the scheme. A bare scheme in a sentence (`https://, `) does not match, nor does a closing quote."""


@dataclass(frozen=True, slots=True)
class ProxyUrl:
    endpoint: Endpoint
    user: str = ""
    password: str = field(default="", repr=False)

    def __str__(self) -> str:
        return f"http://{quote(self.user, safe='')}@{self.endpoint}" if self.user else f"http://{self.endpoint}"


def proxy_url(value: str | None) -> ProxyUrl | None:
    """Parse the value of the key `proxy`. Returns None for `none` or blank text. Raises `ValueError`."""
    if value is None:
        raise ValueError("is empty")
    text = value.strip()
    if text in ("", "none"):
        return None

    # The messages of `urlsplit` may quote the password, so all errors get the one message below.
    with suppress(ValueError):
        url = urlsplit(text if "://" in text else f"http://{text}")
        host = url.hostname or ""
        has_host = host != "" and " " not in host
        ends_after_port = url.path in ("", "/") and not url.query and not url.fragment
        if url.scheme == "http" and has_host and ends_after_port and text.isprintable():
            endpoint = Endpoint(host.encode("idna").decode(), url.port or 80)
            return ProxyUrl(endpoint, unquote(url.username or ""), unquote(url.password or ""))
    raise ValueError("is not like http://USER:PASSWORD@HOST:PORT (write / ? # in a password as %2F %3F %23)")


def without_passwords(mistakes: str) -> str:
    """A message about broken YAML quotes the text, perhaps shortened. This hides a proxy's login and other URLs."""
    return "\n".join(map(_line_without_passwords, mistakes.split("\n")))


def _line_without_passwords(line: str) -> str:
    if re.search(_PROXY_KEY, line):
        return re.sub(_PROXY_PASSWORD, r"\1...", line)
    # The path of a webhook's URL is a password too.
    return re.sub(_URL, r"\1...", line)
