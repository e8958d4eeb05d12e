"""The newest release takes the documents with which tokens are retired, and finds the same members and tags."""

import json
import subprocess
from pathlib import Path

import pytest

from smeg.documents.removes import ExpiredTokens, InviteRevocation
from tests.mesh.token_steps import days_later, invite, newcomer, run_job, store
from tests.mesh.worlds import formed_mesh
from tests.released import programs
from tests.released.kept import NEWEST

pytestmark = pytest.mark.long
READ = """
import json, sys
from smeg.documents.verifier import Verifier
from smeg.crdt.document_store import DocumentStore
from smeg.documents.signed_settings import highest_versions
mesh, wall, documents = json.load(sys.stdin)
store = DocumentStore(mesh, Verifier())
store.accept_documents(map(bytes.fromhex, documents), wall)
names = sorted(member.record.name for member in store.roster.members.values())
settings = highest_versions(store.replica.admin_documents.values())
tags = [json.loads(each.value)["tags"] for each in settings.values()]
print(json.dumps([store.replica.digest.of().hex(), names, tags, store.refused]))
"""


def test_the_release_has_the_same_replica(tmp_path: Path) -> None:
    world = formed_mesh(2, repair_interval=20.0)
    admin, member = world.hosts
    run_job(world, invite(admin))
    newcomer(world).ask("join-mesh", token=invite(admin, ephemeral=False, uses=2, tags=["server"]))
    days_later(world)
    today = store(member)
    assert {ExpiredTokens, InviteRevocation} <= set(map(type, today.replica.admin_documents.values()))
    given = json.dumps([today.mesh, member.runtime.wall(), [raw.hex() for raw in today.documents()]])
    python = programs.python(programs.install(NEWEST, tmp_path))
    done = subprocess.run([python, "-c", READ], input=given, cwd=tmp_path, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    members = ["host1", "host2", "host4"]
    assert json.loads(done.stdout) == [today.replica.digest.of().hex(), members, [["server"]], {}]
