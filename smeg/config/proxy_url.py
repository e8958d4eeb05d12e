"""Parses the URL of an HTTP proxy. No message or text of this module contains its password."""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import dataclass, field
from urllib.parse import quote, unquote, urlsplit

from smeg.documents.endpoints import Endpoint


@dataclass(frozen=True, slots=True)
class ProxyUrl:
    endpoint: Endpoint
    user: str = ""
    password: str = field(default="", repr=False)

    def __str__(self) -> str:
        return f"http://{quote(self.user, safe='')}@{self.endpoint}" if self.user else f"http://{self.endpoint}"


def proxy_url(value: str | None) -> ProxyUrl | None:
    """None for `none`. Raises `ValueError`."""
    if value is None:
        raise ValueError("is empty")
    if (text := value.strip()) in ("", "none"):
        return None
    with suppress(ValueError):
        url = urlsplit(text if "://" in text else f"http://{text}")
        is_plain = url.path in ("", "/") and not url.query and not url.fragment and text.isprintable()
        if url.scheme == "http" and url.hostname and " " not in url.hostname and is_plain:
            endpoint = Endpoint(url.hostname.encode("idna").decode(), url.port or 80)
            return ProxyUrl(endpoint, unquote(url.username or ""), unquote(url.password or ""))
    raise ValueError("is not like http://USER:PASSWORD@HOST:PORT (write / ? # in a password as %2F %3F %23)")


def without_passwords(mistakes: str) -> str:
    """A message about broken YAML quotes the text, perhaps shortened. This hides a proxy's login and other URLs."""
    return "\n".join(map(_line_without_passwords, mistakes.split("\n")))


def _line_without_passwords(line: str) -> str:
    if re.search(r"(?i)(^|[ _])proxy:", line):
        return re.sub(r"(?i)(proxy: \W*(?:\w+://)?[^\s:]+:)(?:.*@|\S+)", r"\1...", line)
    # The path of a webhook's URL is a password too.
    return re.sub(r"(?i)(https?://)(?![;,] )\S+", r"\1...", line)
