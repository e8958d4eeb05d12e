"""Damages each file of a full state folder in each way, and loads the folder as a boot and a daemon do.

The functions run on the host of `full_state.py`, because the loaders also look at its kernel and its /run.
"""

import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

import orjson

from actors.host.edges.kill_switch import rearm_kill_switch, restore_after_boot
from actors.host.edges.sysctl_manager import SysctlManager
from actors.membership.recovery import Recovery
from actors.node.config_file import ConfigFile
from smeg.api.sign_ins import SignIns
from smeg.api.token_file import read_or_create_token
from smeg.crdt.document_store import DocumentStore
from smeg.documents.endpoints import Endpoint
from smeg.documents.signing import document_hash
from smeg.documents.verifier import Verifier
from smeg.edges.disk import state_files as files
from smeg.edges.disk.alerts_file import AlertsFiles
from smeg.edges.disk.configured_token import NoRejoinMarkers
from smeg.edges.disk.mesh_description import secret_keys
from smeg.edges.disk.mesh_folder import MeshFolder
from smeg.edges.disk.restored_name import write_restored_name
from smeg.edges.disk.saved_kill_switch import delete_kill_switch
from smeg.edges.disk.short_names_file import load_bindings, write_bindings
from smeg.edges.disk.store import Store
from smeg.edges.underlay.proxy_password import save_password, saved_password
from smeg.errors import LocalError, Problem
from smeg.model.alerts.subscription import SavedAlerts, Subscription
from smeg.model.alerts.webhook import webhook_url
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import NEVER, Device
from smeg.model.storage.stored_mesh import StoredMesh
from smeg.util.replacing import replace
from tests.edges.damages import DAMAGES, damage, without_root_access

HOME = Path("/run/home")
STATE, INTACT = HOME / "state", HOME / "intact"
KILL_SWITCHES = (files.KILL_SWITCH, files.LIFTED_KILL_SWITCH)


def add_files_of_other_programs() -> None:
    """The files of `smeg-api`, `restore`, `up` and `down`, and those that need a server, a NAT or a crash."""
    _crash_after_a_change()
    sign_ins = _sign_ins()
    sign_ins.redeem(sign_ins.new_link("home"), "home", "fd00::1", "laptop")
    save_password(STATE, "open-sesame")
    write_restored_name(STATE, "restored")
    (STATE / "renamed").write_text("door restored\n")
    shutil.copy(STATE / "exit.nft", STATE / "exit.nft.lifted")
    (STATE / "kill-switch-lifted").touch()
    write_bindings(STATE / "short-names-dns.json", {"nas": ""})
    (home,) = (key.parent for key in STATE.glob("meshes/*/root.key"))
    MeshFolder(home).write_endpoints([Endpoint("192.0.2.1", 51820)])
    shutil.copy(home / "former.key", home / "wireguard.key.next")
    AlertsFiles(STATE).save(home.name, SavedAlerts(Subscription(webhook_url("https://hooks.example.org/topic"))))
    unlisted = Device("phone", b"k" * 32, NEVER, DeviceDetails(b"k" * 32))  # As after a rollback.
    (home / "devices.json").write_bytes(orjson.dumps([unlisted.fields()]))


def _crash_after_a_change() -> None:
    """Leave the database, its log and the lock as they are just after a document was confirmed as saved."""
    with closing(Store(STATE, os.urandom)) as store:
        mesh = store.load().meshes[0]
        store.replace_documents(mesh.id, (document_hash(mesh.documents[-1]),), ())
    with closing(Store(STATE, os.urandom)) as store:
        store.replace_documents(mesh.id, (), mesh.documents[-1:])
        left = {STATE / name: (STATE / name).read_bytes() for name in ("state.db", "state.db-wal", "lock")}
    for path, data in left.items():
        path.write_bytes(data)


class Seen(NamedTuple):
    values: dict[str, object]
    """All that was loaded, except caches."""
    access: set[object]
    """All that the loaded state allows. No damage may add to it."""
    problems: list[Problem]


def faults_by_cell() -> dict[tuple[str, str], set[str]]:
    """By the name of a file's row and the kind of damage: how the result misses the goal."""
    shutil.copytree(STATE, INTACT)
    found: dict[tuple[str, str], set[str]] = {}
    intact = {}
    for file in (None, *KILL_SWITCHES):
        _reset(file)
        intact[file] = _load(file)
    assert intact[None].problems == []
    for name in sorted(str(path.relative_to(INTACT)) for path in INTACT.rglob("*") if path.is_file()):
        file = files.find(name)
        for how in DAMAGES:
            if faults := set(_faults(name, how, intact.get(file, intact[None]))):
                found.setdefault((file.name, how), set()).update(faults)
    return found


def _reset(damaged: files.StateFile | None) -> None:
    shutil.rmtree(STATE)
    shutil.copytree(INTACT, STATE)
    if damaged in KILL_SWITCHES:  # Only one of the two exists at a time.
        (other,) = {*KILL_SWITCHES} - {damaged}
        delete_kill_switch(STATE, other)


def _faults(name: str, how: str, intact: Seen) -> Iterator[str]:
    path, file = STATE / name, files.find(name)
    _reset(file)
    damage(path, how)
    others = [each for each in STATE.rglob("*") if each.is_file() and each != path]
    inode_or_data = None if how == "missing" else _identity(path, how)
    for _ in range(2):
        try:
            seen = _load(file)
        except LocalError as error:
            yield "no start" if path.name in error.problem.message and error.problem.hint else f"{error}"
            return
        if seen.access - intact.access:
            yield "a guard is weaker"
        reports = [each for each in seen.problems if path.name in each.message and each.hint]
        if seen.values != intact.values and not reports:
            yield "a change is not reported"
        if seen.problems and (not reports or file.policy is files.Policy.CACHE):
            yield "a cache is reported" if reports else f"a false alarm: {seen.problems}"
    if file.policy is not files.Policy.CACHE and how != "missing" and inode_or_data != b"":
        versions = (path, *path.parent.glob(f"{path.name}.damaged-*"))
        kept = [_identity(each, how) for each in versions if each.exists()]
        # SQLite may apply its log to a damaged database, before it finds the damage.
        if inode_or_data not in kept and not (file is files.DATABASE and len(kept) > 1):
            yield "the damaged file is gone"
    for other in others:
        if not other.exists() and files.find(str(other.relative_to(STATE))).policy is not files.Policy.CACHE:
            yield f"{other} is gone"


def _identity(path: Path, how: str) -> object:
    return path.stat().st_ino if how == "unreadable" else path.read_bytes()


def _load(damaged: files.StateFile | None) -> Seen:
    seen = Seen({}, set(), [])
    with without_root_access():
        _load_settings(seen)
        _load_store(seen)
        _load_api(seen)
        if damaged in KILL_SWITCHES:  # This runs `nft`, which is too slow for every cell.
            _load_kill_switch(seen, damaged)
    return seen


def _load_settings(seen: Seen) -> None:
    config = ConfigFile(HOME / "node.yaml", environ={}).read()
    seen.problems.extend(each.problem for each in config.damaged)
    seen.values["proxy"] = saved_password(STATE)
    seen.values.update(name=config.name, exit=config.exit, shared=config.shared, accepted=config.accepted)
    seen.values["bridged"] = config.bridged
    seen.access.update(("bridged", mesh) for mesh in config.bridged)
    seen.access.update([config.exit_in_force, *config.shared.ipv4, *config.accepted.items()])
    for file in (files.SHORT_NAMES, files.DNS_SHORT_NAMES):
        seen.values[file.name], found = load_bindings(STATE / file.name)
        seen.problems.extend([found.problem] if found else [])
    for mesh in os.listdir(INTACT / "meshes"):
        seen.values[f"alerts of {mesh}"], found = AlertsFiles(STATE).load(mesh)
        seen.problems.extend([found.problem] if found else [])
    # Forwarding that passes for the owner's is neither filtered nor turned off again.
    baseline = SysctlManager(STATE, changed=lambda *_: None).update_baseline(["lan"])
    assert SysctlManager.read(["lan"])["ipv4/conf/lan/forwarding"] == "1"
    seen.access.add(baseline["ipv4/conf/lan/forwarding"])
    seen.access.add(("may rejoin", not NoRejoinMarkers(STATE).read()))


def _load_store(seen: Seen) -> None:
    with closing(Store(STATE, os.urandom)) as store:
        loaded = store.load()
    seen.problems.extend([*loaded.problems, *loaded.damage.problems])
    seen.values.update(keys=(loaded.identity, loaded.curve), ended=loaded.ended)
    # A mesh that the daemon does not know about would keep its interface.
    known = {mesh.id for mesh in loaded.meshes} | loaded.damage.stopped | loaded.damage.retrying
    seen.access.update(("unmanaged", mesh) for mesh in set(os.listdir(INTACT / "meshes")) - known)
    for mesh in loaded.meshes:
        seen.values[mesh.id] = replace(mesh, worked=(), device_states=()), secret_keys(mesh), mesh.manifest
        loss = _recovery(mesh).loss if mesh.manifest.was_damaged else None
        if loss is None:
            seen.access.add(("admits by", mesh.documents))
        else:
            seen.problems.append(loss.error(mesh.name).problem)
        if mesh.name == "home" and not (loss and loss.denies_all):  # Only this mesh has access rules.
            seen.access.add(("filters by", mesh.documents))


def _recovery(mesh: StoredMesh) -> Recovery:
    store = DocumentStore(mesh.id, Verifier())
    store.accept_documents(list(mesh.documents), int(time.time()))
    return Recovery(store, mesh.name, mesh.manifest)


def _sign_ins() -> SignIns:
    return SignIns(STATE / "api.token.sign-ins", read_or_create_token(STATE / "api.token"), time.time)


def _load_api(seen: Seen) -> None:
    """`smeg-api` prints these problems when it starts."""
    try:
        (sign_ins := _sign_ins()).load()
    except LocalError as error:
        seen.problems.append(error.problem)
    else:
        seen.values["sign-ins"] = sign_ins.current()
        seen.access.update(sign_ins.current())


def _load_kill_switch(seen: Seen, file: files.StateFile) -> None:
    """A boot loads `exit.nft`. `smeg-cli up` loads `exit.nft.lifted`."""
    _nft("flush ruleset")
    config = ConfigFile(HOME / "node.yaml", environ={}).read()
    if file is files.KILL_SWITCH:
        restore_after_boot(config)
    else:
        rearm_kill_switch(config)
    seen.access.add(_nft("--stateless", "list ruleset"))


def _nft(*arguments: str) -> str:
    return subprocess.run(["nft", *arguments], check=True, capture_output=True, text=True).stdout
