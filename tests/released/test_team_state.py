"""Today's program understands the limits, owners and sign-on files that a release has stored. Releases have these
since release 8; `team.py` makes them."""

import pytest

from smeg.sso.settings import Folders
from tests.released import team
from tests.released.comparing import holds, lacking_in_answers
from tests.released.folders import put_state
from tests.released.kept import RELEASES, newest_first, since
from tests.released.reopening import reopened

pytestmark = pytest.mark.slow


@pytest.fixture(params=newest_first(8))
def recorded(request):
    return RELEASES[request.param]["team"]


def test_the_service_reads_its_files_and_keeps_its_routes(recorded, tmp_path):
    for name, files in recorded["folders"].items():
        put_state(files, tmp_path / name)
    today = team.read_service(Folders(tmp_path / "config", tmp_path / "state"))
    for part, before in recorded["service"].items():
        assert before, part
        assert [name for name, value in before.items() if not holds(today[part], {name: value})] == [], part


def test_owners_expiries_and_revocations_stay(recorded, tmp_path):
    assert len(recorded["machines"]) == 2
    # `granted` describes the granting admin as the asked host sees it, and the record is the admin's own answer.
    for_all = [{name: value for name, value in row.items() if name != "granted"} for row in recorded["machines"]]
    with reopened(recorded["states"], tmp_path, recorded["wall"]) as hosts:
        assert holds(hosts["admin"].ask("owned-machines", mesh="home")["machines"], recorded["machines"])
        for host in hosts.values():
            assert holds(host.ask("owned-machines", mesh="home")["machines"], for_all)
            assert not host.dashboard.find("home").table[hosts["laptop"].key].restriction.exit


@pytest.mark.filterwarnings("ignore::DeprecationWarning")  # The provider uses deprecated parts of Authlib.
def test_commands_keep_their_exit_statuses_and_fields(tmp_path):
    today = team.play(tmp_path)["answers"]
    for release in since(8):
        assert lacking_in_answers(today, RELEASES[release]["team"]["answers"]) == []
