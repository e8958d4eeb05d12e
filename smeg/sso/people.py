"""Stores the people who have signed in, with their refresh tokens: one private file each, replaced atomically."""

from dataclasses import dataclass, field
from pathlib import Path
from threading import RLock

import msgspec

from smeg.edges.disk.files import (
    PRIVATE_FILE,
    clear_temporaries,
    ensure_private_folder,
    remove_file,
    store_errors,
    write_file,
)
from smeg.errors import LocalError
from smeg.sso.claims import Claims, owner_id


@dataclass(frozen=True, slots=True)
class Person:
    issuer: str
    subject: str
    name: str
    signed_in: int
    """When she last did, in seconds since 1970."""
    claims: Claims
    id_claims: Claims
    """The claims that only an ID token brings."""
    refresh_token: str | None = field(repr=False)
    has_session: bool = True
    """False once the provider has refused the refresh token."""
    is_shortened: bool = False
    """Whether her leases were shortened. That happens once, because she may then sign in at another service."""
    join_tokens: tuple[str, ...] = ()
    """The ids of her tokens that may still be unused."""
    strikes: int = 0
    """The rounds since her last confirmation in which her refresh has failed, while somebody else's has passed."""
    is_frozen: bool = False
    """Whether her token was refused with most others, so that her leases are not extended."""
    is_doubted: bool = False
    """Whether no start or outage explains her freeze, so that her leases end within a day."""
    is_asked: bool = False
    """Whether her freeze was applied to her machines. This happens once, like the shortening."""
    tags: frozenset[str] | None = None
    """The tags that this service has given her. None in a file of 1.7.0."""
    user_info_claim: str = ""
    """The name of the claim with her groups, once UserInfo has sent it. From then on its absence means no groups."""
    has_older_token: bool = False
    """Whether her last sign-in brought no refresh token."""
    rejected_since: float | None = None
    """When she was refused or frozen, unless she has passed since."""
    thawed: float | None = None
    """When her old token last ended a freeze. A sign-in does not count."""

    @property
    def id(self) -> str:
        return owner_id(self.issuer, self.subject)


class People:
    """Hold a person's `lock` from `get` to `save`. Methods raise `LocalError`."""

    def __init__(self, folder: Path, read_only: bool = False) -> None:
        self._folder = folder
        self._locks = [RLock() for _ in range(64)]
        self._unsaved: dict[str, Person] = {}
        """A rotated refresh token exists nowhere else, so it outlives a failed write."""
        if not read_only:
            ensure_private_folder(folder)
            with store_errors(f"read {folder}"):
                clear_temporaries(folder)

    def lock(self, id_: str) -> RLock:
        return self._locks[hash(id_) % len(self._locks)]

    def ids(self) -> list[str]:
        with store_errors(f"read {self._folder}"):
            return sorted({*self._unsaved, *(file.stem for file in self._folder.iterdir() if file.suffix == ".json")})

    def get(self, id_: str) -> Person | None:
        try:
            return self._unsaved.get(id_) or msgspec.json.decode(self._file(id_).read_bytes(), type=Person)
        except FileNotFoundError:
            return None
        except (OSError, ValueError) as error:
            hint = "this person's leases are not extended until they sign in again"
            raise LocalError("person-damaged", f"cannot read {self._file(id_)}: {error}", hint) from error

    def save(self, person: Person) -> Person:
        self._unsaved[person.id] = person
        write_file(self._file(person.id), msgspec.json.encode(person), PRIVATE_FILE)
        return self._unsaved.pop(person.id)

    def remove(self, id_: str) -> None:
        self._unsaved.pop(id_, None)
        remove_file(self._file(id_))

    def _file(self, id_: str) -> Path:
        return self._folder / f"{id_}.json"
