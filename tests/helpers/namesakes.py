"""Gives two devices of real daemons one name, which a command does only during a partition."""

from tests.helpers.loopback import Daemon


def rename_saved_device(peer: Daemon, old: str, new: str) -> None:
    peer.stop()
    for path in peer.folder.glob("**/meshes/*/*.json"):
        path.write_text(path.read_text().replace(f'"{old}"', f'"{new}"'))
    peer.start()
