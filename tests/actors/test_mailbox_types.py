"""mypy, as `make lint` runs it, finds an actor that does not keep to its mailbox."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.actors.mailboxes import ROOT

pytestmark = pytest.mark.slow

ACL = "actors/acl/core.py"
SENDING = "m.TunnelsAllowed("
PLANTED = [
    # A handler without a subscription, even as one of two patterns.
    (ACL, "case m.MeshStopped():", "case m.MeshStopped() | m.SleptOrMoved():", '"SleptOrMoved" cannot exist'),
    # A lost subscription.
    ("actors/acl/mailbox.py", "| m.FilterLoaded", "", '"FilterLoaded" cannot exist'),
    # A message outside the outbox.
    (ACL, SENDING, f"m.Reload(), {SENDING}", 'incompatible type "Reload"'),
    # A nested list of messages.
    (ACL, SENDING, f"[], {SENDING}", 'type "list[Never]"'),
    # A wrong field.
    (ACL, "case m.GossipReady():", "case m.GossipReady() if message.mesh:", '"GossipReady" has no attribute "mesh"'),
]


def test_planted_faults_are_reported(tmp_path: Path) -> None:
    texts = {name: (ROOT / name).read_text() for name, *_ in PLANTED}
    for name, right, wrong, _ in PLANTED:
        assert right in texts[name]
        texts[name] = texts[name].replace(right, wrong)
    command = [sys.executable, "-m", "mypy", "--cache-dir", tmp_path / "cache", ACL]
    for name, text in texts.items():
        shadow = tmp_path / Path(name).name
        shadow.write_text(text)
        command += ["--shadow-file", name, shadow]

    report = subprocess.run(command, cwd=ROOT, capture_output=True, text=True).stdout

    assert [error for *_, error in PLANTED if error not in report] == [], report
