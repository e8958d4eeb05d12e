"""`smeg-cli share` and `unshare` change the list of a node's shared networks, or refuse to."""

from typing import Any

import pytest

from smeg.errors import LocalError
from smeg.model.routes.local_shares import LocalShares, read_local_shares
from smeg.model.routes.shares import MAX_SHARES


def asking(network: str, **more: object) -> dict[str, Any]:
    return {"network": network, "site": "oslo", "translated": True, **more}


def test_a_network_that_is_shared_again_only_changes_its_settings() -> None:
    both = LocalShares().with_share(asking("192.168.1.0/24")).with_share(asking("2001:db8::/32"))
    again = both.with_share(asking("192.168.1.9/24", site="bern", range="10.9.8.0/24")).with_share(
        asking("2001:db8::/32", translated=False)
    )
    assert [share.site for share in again.ipv4] == ["bern"]
    assert list(again.ipv6.values()) == [False]
    assert read_local_shares(again.fields()) == again
    two = both.with_share(asking("10.1.0.0/16"))
    assert two.with_share(asking("192.168.1.0/24")) == two
    assert again.without_share("192.168.1.0/24").without_share("2001:db8::/32") == LocalShares()


@pytest.mark.parametrize(
    "asked",
    [
        asking("0.0.0.0/0"),
        asking("::/0"),
        asking("10.0.0.0/7"),
        asking("here"),
        asking("10.0.0.0/8", site="a b"),
        asking("10.0.0.0/16", range="10.201.0.0/24"),
        asking("fd00::/16", range="10.201.0.0/16"),
    ],
)
def test_a_share_that_members_could_not_use_is_refused(asked: dict[str, Any]) -> None:
    with pytest.raises(LocalError, match=r".") as caught:
        LocalShares().with_share(asked)
    assert caught.value.problem.code == "bad-argument"


def test_there_is_a_limit_and_what_is_not_shared_cannot_end() -> None:
    full = LocalShares()
    for number in range(MAX_SHARES):
        full = full.with_share(asking(f"10.{number}.0.0/16"))
    assert full.with_share(asking("10.0.0.0/16", site="bern")).ipv4
    with pytest.raises(LocalError, match="at most"):
        full.with_share(asking("10.99.0.0/16"))
    with pytest.raises(LocalError, match="does not share"):
        full.without_share("10.99.0.0/16")
