"""Caches the join token that a short code was exchanged for, so that a failed join can be retried with the same code.

A code can be exchanged only once, and the join can fail afterwards because it uses another port. The cache is in a
private folder of the invoking user. It is not in the daemon's folders, whose contents root must not trust.
"""

import os
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from hashlib import blake2b
from pathlib import Path

import click
import orjson

from smeg.cli.program import report
from smeg.client.codes.short_codes import Code, LongCode
from smeg.client.inviting import CODE_TOKEN_SECONDS
from smeg.client.joining import join_arguments
from smeg.commands.declaration import Ask
from smeg.commands.meshes import JoinMeshRequest
from smeg.edges.disk.files import PRIVATE_FILE, append_suffix, ensure_private_folder, write_file
from smeg.errors import LocalError
from smeg.util.default_paths import default_folders

_TRANSIENT_ERRORS = ("no-answer", "timeout", "mesh-not-ready", "busy", "daemon-stopping", "daemon-not-running")
"""The errors after which the same token may still work, for an hour (`CODE_TOKEN_SECONDS`). Each has a hint."""


def join_request_for(ask: Ask, invitation: str | Code) -> JoinMeshRequest:
    """The request for `join-mesh`. A code is exchanged for its token, unless that is cached. Raises `SmegError`."""
    if isinstance(invitation, Code):
        with suppress(OSError, ValueError, LookupError, LocalError):  # An unusable cache counts as a miss.
            path = _cache_file(invitation)
            if path.exists() and not _has_expired(path):
                ensure_private_folder(path.parent)
                cached = orjson.loads(path.read_bytes())
                return {"token": cached["token"], "given_at": cached["given_at"]}  # The inviter's endpoint.
    return join_arguments(ask, invitation)


@contextmanager
def caching_token_on_failure(invitation: str | Code, arguments: JoinMeshRequest) -> Iterator[None]:
    """Cache the token if the block is interrupted or fails with a transient error. Other errors remove it."""
    try:
        yield
    except LocalError as error:
        problem = error.problem
        if problem.code not in _TRANSIENT_ERRORS:
            remove_cached_token(invitation)
            raise
        if not try_cache_token(invitation, arguments):
            raise
        hint = f"{problem.hint}. Then run the same command again: on this machine the code works for an hour"
        raise LocalError(problem.code, problem.message, hint) from None
    except KeyboardInterrupt, click.Abort:
        try_cache_token(invitation, arguments)
        raise


def try_cache_token(invitation: str | Code, arguments: JoinMeshRequest) -> bool:
    """Cache the token of a short code. Returns whether it is cached now. A full token is skipped, because the user has
    it. So is a long code, which works for as long as its token."""
    if not isinstance(invitation, Code) or isinstance(invitation, LongCode):
        return False
    try:
        path = _cache_file(invitation)
        ensure_private_folder(path.parent)
        for expired in filter(_has_expired, path.parent.iterdir()):
            expired.unlink()
        if not path.exists():
            write_file(path, orjson.dumps(arguments), PRIVATE_FILE)
    except (OSError, LocalError) as error:
        report("warning", f"cannot save the token of this code, so another attempt needs a new code: {error}")
        return False
    return True


def remove_cached_token(invitation: str | Code) -> None:
    if not isinstance(invitation, Code):
        return
    # A user without a home folder cannot have a cached token.
    with suppress(LocalError):
        path = _cache_file(invitation)
        try:
            if os.path.lexists(path):
                path.unlink()
        except OSError as error:
            report("warning", f"the token of this code cannot be deleted from {path}: {error.strerror}")


def _cache_file(code: Code) -> Path:
    """Named by a hash of the code. Raises `LocalError` if the user has no home folder."""
    _, runtime_folder = default_folders(os.geteuid() == 0, os.environ)
    name = blake2b(f"{code.number}-{code.words}".encode(), digest_size=8).hexdigest()
    return append_suffix(runtime_folder, "-codes") / name


def _has_expired(path: Path) -> bool:
    return time.time() - path.stat().st_mtime > CODE_TOKEN_SECONDS
