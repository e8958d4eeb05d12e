"""After any theft of an admin and a recovery, these invariants hold once the network has healed:

1. Members, names, addresses, tags, rules and devices are those from before the theft, apart from another admin's
   changes, and removals that the user has chosen to keep. The preview has named all who gain or lose access.
2. No key that came in through the thief has a tunnel, and nothing that he signs later has an effect.
3. All replicas have one digest.
4. Without the recovery code or an admin's key, no command changes who is an admin.
5. No disk has the root key.
6. A second recovery leaves the first in force.

`SMEG_THEFTS=100` runs more.
"""

import os

import pytest

from smeg.crdt.undo.forecast import Forecast
from smeg.documents.recovery_codes import read_code, write_code
from tests.helpers.variations import long_cases
from tests.recovery import steps
from tests.recovery.oracle import Expectation, access_known_to, snapshot, untrue_preview
from tests.recovery.theft import Theft

pytestmark = pytest.mark.slow
SEEDS = range(int(os.environ.get("SMEG_THEFTS", "40")))


def recover(run, host, time, may_refuse=True):
    """Returns the answer and who had access, or None after a refusal. `--force` is for a host that has restarted."""
    run.switch_on(host)

    def command(*options, input=None):
        since = f"{max(1, round(run.runtime.time - time))}s"
        return run.attempt(host, "recover", run.laptop.id[:12], "--since", since, "--force", *options, input=input)

    if (preview := command("--dry-run")) is None:
        return None
    needed = {each.id for each in (run.web, *run.rescuers, *run.undone_admins)}
    refused = [row for row in preview["returning"] if may_refuse and row["id"] not in needed and run.happens(0.25)]
    options = [f"--readmit={row['id']}" for row in preview["returning"] if row not in refused]
    known = access_known_to(host)
    if (answer := command("--readmit=none", *options, input=run.code)) is None:
        return None
    for row in answer["returning"]:
        if f"--readmit={row['id']}" not in options:
            run.note(f"{row['name']} is not readmitted")
            (run.demoted if row["kind"] == "admin" else run.refused).add(row["id"])
    run.appointed.add(host.id)
    return answer, known


def assert_settles(run):
    run.heal()
    for seconds in (10, 10, 20, 40, 80, 160):
        run.run(seconds)
        if not (differences := Expectation(run).differences()):
            return
    raise AssertionError("\n".join(differences))


def try_to_change_admins(run):
    """Neither the thief nor an ordinary member has the code."""
    wrong_code = write_code(run.random.randbytes(32))
    ordinary = [host for host in run.members if host is not run.deputy]
    for host in (run.laptop, run.pick(ordinary)):
        other = run.pick(each for each in run.hosts if each is not host).id[:12]
        assert run.attempt(host, "admin", "add", other, input=wrong_code) is None
    for command in (("recover", "--keep-changes"), ("admin", "remove"), ("evict", "--yes")):
        assert run.attempt(run.pick(ordinary), *command, run.laptop.id[:12], input=wrong_code) is None


def play(run):
    steps.build(run)
    run.steal()
    run.note("the laptop is stolen")
    run.original = snapshot(run.web)
    try_to_change_admins(run)
    steps.let_time_pass(run, 5)
    too_late = run.runtime.time
    steps.let_time_pass(run, run.pick([2, 7]))

    rescuer, second = run.rescuers
    order = run.pick(["alone", "alone", "after a late one", "before another"])
    if order == "after a late one":
        recover(run, second, too_late, may_refuse=False)
        run.run(run.pick([0, 15]))
    recovery = recover(run, rescuer, run.stolen_at)
    assert recovery is not None, "the recovery was refused"
    if order == "before another":
        recover(run, second, run.pick([too_late, run.stolen_at]))
    run.take_steps(steps.THIEF, 2, run.laptop)
    run.take_steps(steps.FAULTS, 1)
    assert_settles(run)
    if order != "after a late one":
        untruths = list(untrue_preview(run, rescuer, *recovery))
        assert not untruths, "\n".join(untruths)

    run.take_steps(steps.THIEF, 2, run.laptop)
    accomplice = run.accomplices[0]
    accomplice.reset(accomplice.name)
    for token in run.random.sample(run.tokens, min(2, len(run.tokens))):
        assert not run.try_token(accomplice, token, via=run.web)
    steps.restart_member(run)
    assert_settles(run)
    root = read_code(run.code)
    assert not any(holds(host, root) for host in run.hosts)


def holds(host, root):
    meshes = host.disk.load().meshes
    secrets = (each.reveal() for mesh in meshes for each in (mesh.root_seed, mesh.admin_seed) if each is not None)
    return root in secrets or any(root in document for mesh in meshes for document in mesh.documents)


def check(seed):
    run = Theft(seed)
    try:
        play(run)
    finally:  # pytest shows this after a failure.
        print(f"seed {seed}:", *(f"{host.name}={host.id[:12]}" for host in run.hosts))
        print(*run.log, sep="\n")


@pytest.mark.parametrize("seed", [*SEEDS[:3], *long_cases(*SEEDS[3:])])
def test_a_recovery_undoes_any_theft(seed):
    check(seed)


@pytest.mark.long
def test_the_thefts_find_a_planted_fault_that_restores_no_replaced_version(monkeypatch):
    monkeypatch.setattr(Forecast, "restored_documents", lambda _: [])
    with pytest.raises(AssertionError, match="mesh has the"):
        list(map(check, SEEDS))
