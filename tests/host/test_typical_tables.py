"""The folder `tables/` has the packet paths of three typical hosts, so that a diff shows what a change does to them.

`python -m tests.host.test_typical_tables` writes these files again.
"""

from pathlib import Path

import pytest

from smeg.model.host_setup.nft_text import TABLE, table_body
from smeg.model.routes.exit_choice import ExitOverride
from smeg.model.routes.local_shares import LocalShares
from smeg.model.routes.shares import Share
from smeg.util.replacing import replace
from tests.host.hosts import FAR_LAN, HOME, LAN, UPLINK, Case

FOLDER = Path(__file__).with_name("tables")
WITH_EXIT = replace(HOME, has_ipv4_exit=True, remote_subnets=(FAR_LAN,))
HOSTS = {
    "member.nft": Case().with_facts(links=(UPLINK,)),
    "user-of-exit-and-share.nft": Case(ExitOverride(use=True), meshes=(WITH_EXIT,)).with_facts(links=(UPLINK,)),
    "exit-with-share.nft": Case(ExitOverride(offer=True), LocalShares((Share(LAN, "office"),))),
}


def table(name):
    return f"table inet {TABLE} {{\n{table_body(HOSTS[name].plan().packet_path)}}}\n"


@pytest.mark.parametrize("name", HOSTS)
def test_the_table_in_the_repository_is_current(name):
    assert table(name) == (FOLDER / name).read_text(), f"if this change is meant, run `python -m {__name__}`"


if __name__ == "__main__":
    for each in HOSTS:
        (FOLDER / each).write_text(table(each))
