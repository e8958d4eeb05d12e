"""Serves the files of the web UI, compressed, at addresses that let a browser keep them.

The page names its files below a folder whose name is a hash of them all, and they import each other by relative
addresses. So a browser never has to ask whether one has changed, and never mixes two versions. The files are read once,
because an upgrade replaces them on disk while the old program still runs.
"""

import gzip
import hashlib
import re
from pathlib import Path

from starlette.datastructures import Headers
from starlette.exceptions import HTTPException
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from smeg.api.deltas import accepts_gzip

_MEDIA_TYPES = {".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml"}
_LINK_TO_FILE = re.compile(rb'(?:(?<= src=")|(?<= href="))(?=\w+\.\w+")')
_INDEX = "index.html"
_FOR_EVER = "max-age=31536000, immutable"


class PageFiles:
    def __init__(self, folder: Path) -> None:
        paths = sorted(path for path in folder.iterdir() if path.suffix in _MEDIA_TYPES)
        self._files = {path.name: path.read_bytes() for path in paths}
        self._version = hashlib.sha256(repr(self._files).encode()).hexdigest()[:16]
        self._files[_INDEX] = _LINK_TO_FILE.sub(f"{self._version}/".encode(), self._files[_INDEX])

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["method"] not in ("GET", "HEAD"):
            raise HTTPException(405)
        version, _, name = scope["path"].removeprefix("/").rpartition("/")
        name = name or _INDEX
        versions = ("",) if name == _INDEX else ("", self._version)
        if name not in self._files or version not in versions:
            raise HTTPException(404)

        headers = {"vary": "accept-encoding"}
        # The page itself gets the guard's `no-store`, or the button Back could show it after signing out.
        if name != _INDEX:
            headers["cache-control"] = _FOR_EVER if version else "no-cache"
        content = self._files[name]
        if accepts_gzip(Headers(scope=scope)):
            content = gzip.compress(content)
            headers["content-encoding"] = "gzip"
        await Response(content, headers=headers, media_type=_MEDIA_TYPES[Path(name).suffix])(scope, receive, send)
