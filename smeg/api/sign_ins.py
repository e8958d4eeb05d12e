"""Stores the web UI's one-time login links, its browser sessions (sign-ins), and the meshes in which it is enabled.

Secrets are stored only as HMACs, keyed with the API token, so a new API token revokes all sign-ins. Links are kept in
memory, and do not survive a restart. Everything else is saved in a file.

A revocation must reach that file, or a restart would undo it. If the atomic replacement fails, as on a full disk, the
file is overwritten in place. If that fails too, the revocation holds in memory until `save` succeeds. A file that is
read-only at startup may have missed a revocation, so its sign-ins are not accepted.
"""

import errno
import hmac
import os
import secrets
from collections.abc import Callable, Collection
from pathlib import Path

import msgspec
from msgspec import Struct

from smeg.documents.keys import Secret
from smeg.edges.disk.files import write_file
from smeg.edges.disk.loader import keep_copy
from smeg.edges.system.user_files import PRIVATE
from smeg.errors import LocalError
from smeg.util.replacing import replace

LINK_SECONDS = 600
SIGN_IN_SECONDS = 30 * 86400
MAX_LINKS = 16
"""Beyond this, a new link invalidates the oldest."""
MAX_SIGN_INS = 64
_OPEN_FLAGS = os.O_RDWR | os.O_NOFOLLOW | os.O_NONBLOCK
"""Another user may own the folder, and could replace the file with a symlink or a FIFO."""


class SignIn(Struct, frozen=True):
    digest: str
    mesh: str
    """The id of the mesh."""
    address: str
    name: str
    """The name that the machine had when the browser signed in."""
    created: int
    expires: int

    @property
    def id(self) -> str:
        return self.digest[:8]


class _Link(Struct, frozen=True):
    mesh: str
    created: float


class _SavedState(Struct, frozen=True):
    api_token_digest: str
    meshes: frozenset[str] = frozenset()
    sign_ins: tuple[SignIn, ...] = ()


class SignIns:
    """The methods that change something raise `LocalError` (`store-failed`). Access is granted only after it has been
    saved, and is revoked even if saving fails."""

    def __init__(self, file: Path, api_token: Secret, clock: Callable[[], float]) -> None:
        self._file = file
        self._api_token = api_token
        self._clock = clock  # Returns Unix time.
        self._links: dict[str, _Link] = {}
        self._state = _SavedState(self._digest(""))  # The HMAC of a fixed text identifies the API token.
        self._on_disk: _SavedState | None = self._state
        """None if the content of the file is not known."""
        self._is_damaged = False
        """Whether the file could not be parsed. If so, a copy is kept before it is replaced."""

    def load(self) -> None:
        """Read the file. Raises `LocalError` (`sign-ins-unreadable`), in which case no browser is signed in."""
        try:
            with open(os.open(self._file, _OPEN_FLAGS), "rb") as file:
                saved = msgspec.json.decode(file.read() or b"", type=_SavedState)
        except FileNotFoundError:
            return
        except (OSError, ValueError, msgspec.DecodeError) as error:
            self._on_disk = None
            self._is_damaged = not isinstance(error, OSError)
            message = f"cannot load {self._file}, so no browser is signed in: {error}"
            raise LocalError("sign-ins-unreadable", message, "run `smeg-cli web` for a new link") from None
        self._on_disk = saved
        if saved.api_token_digest == self._state.api_token_digest:
            self._state = saved

    @property
    def meshes(self) -> frozenset[str]:
        """The ids of the meshes in which the web UI is served."""
        return self._state.meshes

    def current(self) -> tuple[SignIn, ...]:
        return tuple(each for each in self._state.sign_ins if self._clock() < each.expires)

    def find(self, token: str) -> SignIn | None:
        digest = self._digest(token)
        return next((each for each in self.current() if hmac.compare_digest(each.digest, digest)), None)

    def new_link(self, mesh: str) -> str:
        """Serve the web UI in this mesh from now on. Returns the secret of a new link."""
        self._commit(replace(self._state, meshes=self.meshes | {mesh}))
        secret = secrets.token_urlsafe(16)
        self._links[self._digest(secret)] = _Link(mesh, self._clock())
        if len(self._links) > MAX_LINKS:
            del self._links[next(iter(self._links))]
        return secret

    def check_link(self, secret: str, mesh: str) -> None:
        """Raise `LocalError` (`link-invalid`) unless `secret` belongs to an unused, unexpired link of `mesh`."""
        link = self._links.get(self._digest(secret))
        if link is None or link.mesh != mesh or not 0 <= self._clock() - link.created < LINK_SECONDS:
            message = "this link has been used, has expired, or is incomplete"
            raise LocalError("link-invalid", message, "run `smeg-cli web` for a new link")

    def redeem(self, secret: str, mesh: str, address: str, name: str) -> tuple[str, SignIn]:
        """Consume a link. Returns the new session token and its sign-in. Raises `LocalError`."""
        self.check_link(secret, mesh)
        if len(self.current()) >= MAX_SIGN_INS:
            message = f"{MAX_SIGN_INS} browsers are already signed in"
            raise LocalError("too-many-sign-ins", message, "end a sign-in with `smeg-cli web remove`")
        token = secrets.token_urlsafe(32)
        now = int(self._clock())
        sign_in = SignIn(self._digest(token), mesh, address, name, now, now + SIGN_IN_SECONDS)
        self._commit(replace(self._state, sign_ins=(*self.current(), sign_in)))
        del self._links[self._digest(secret)]
        return token, sign_in

    def end(self, ended: Collection[SignIn]) -> None:
        """Revoke these sign-ins, drop the expired ones, and save."""
        self._state = replace(self._state, sign_ins=tuple(each for each in self.current() if each not in ended))
        self.save()

    def end_all(self) -> None:
        """Revoke all links and sign-ins, and disable the web UI in all meshes."""
        self._links.clear()
        self._state = _SavedState(self._state.api_token_digest)
        self.save()

    def save(self) -> None:
        """Write the state to the file if it differs, falling back to an overwrite in place."""
        try:
            self._commit(self._state)
        except LocalError as error:
            self._on_disk = None
            try:
                _overwrite(self._file, msgspec.json.encode(self._state))
            except OSError:
                message = f"{error.problem.message}; until that works, a restart of smeg-api may undo a sign-out"
                raise LocalError(error.problem.code, message, error.problem.hint) from error
            self._on_disk = self._state

    def _commit(self, state: _SavedState) -> None:
        """Replace the file atomically, and adopt `state` only if that succeeds."""
        if self._is_damaged and os.path.lexists(self._file):
            keep_copy(self._file)
        self._is_damaged = False
        if state != self._on_disk:
            write_file(self._file, msgspec.json.encode(state), PRIVATE)
        self._state = self._on_disk = state

    def _digest(self, secret: str) -> str:
        return hmac.digest(self._api_token.reveal(), secret.encode(errors="replace"), "sha256").hex()


def _overwrite(path: Path, data: bytes) -> None:
    """Truncate a file, which works on a full disk, and then write `data` to it. Raises `OSError`."""
    with open(os.open(path, _OPEN_FLAGS), "wb") as file:
        if os.fstat(file.fileno()).st_nlink != 1:
            raise OSError(errno.EMLINK, "the file has another name too")
        file.truncate()
        os.fsync(file.fileno())
        file.write(data)
        file.flush()
        os.fsync(file.fileno())
