"""Reads, creates and repairs this node's own keys: its identity, and its key for ZeroMQ's CURVE transport."""

from pathlib import Path

from smeg.documents.keys import Entropy, Secret, new_secret
from smeg.edges.disk.keyfiles import encode_key, parse_key
from smeg.edges.disk.loader import load, save
from smeg.edges.disk.state_files import CURVE_KEY, IDENTITY_KEY, StateFile
from smeg.model.storage.damage import Damage, Fault

_FILES = (IDENTITY_KEY, CURVE_KEY)


class NodeKeys:
    """Methods raise `LocalError` (`store-failed`)."""

    def __init__(self, folder: Path, entropy: Entropy) -> None:
        self._folder = folder
        self._entropy = entropy
        self._known: dict[StateFile, Secret] = {}

    def load(self, are_expected: bool, are_needed: bool, may_be_cloned: bool) -> list[Damage]:
        """Read the keys, and create the missing ones unless they `are_expected`. Keys that no mesh needs are also
        replaced if they are damaged, or if other machines may have them too."""
        found = []
        for file in _FILES:
            secret, damage = load(self._folder, file, parse_key, are_expected)
            if damage is not None and (are_needed or damage.fault is Fault.REFUSED):
                found.append(damage)
                continue
            if secret is None or may_be_cloned:
                secret = new_secret(self._entropy)
                save(self._folder, file, parse_key, encode_key(secret))
            self._known[file] = secret
        return found

    def secrets(self) -> list[Secret]:
        """The identity and the CURVE key. A temporary key stands in for a damaged one, so that the daemon can start and
        report the damage."""
        return [self._known.get(file) or new_secret(self._entropy) for file in _FILES]

    def repair(self) -> None:
        """Rewrite the keys that were damaged since `load`. A missing one may have been deleted on purpose."""
        for file, secret in self._known.items():
            _, damage = load(self._folder, file, parse_key)
            if damage is not None and damage.fault is not Fault.REFUSED:
                save(self._folder, file, parse_key, encode_key(secret))

    def delete(self) -> None:
        """Raises `OSError`."""
        for file in _FILES:
            (self._folder / file.name).unlink(missing_ok=True)
