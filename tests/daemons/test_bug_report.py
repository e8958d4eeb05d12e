"""`smeg-cli report` has what a bug report needs, and no secret, with and without a daemon."""

import pytest

from tests.daemons.token_secrets import of_token
from tests.helpers.loopback import secrets_of
from tests.helpers.nodes import Node, wait_for

PASSWORD = "correct-horse-battery"


@pytest.mark.slow
def test_a_report_has_the_state_of_the_host_and_no_secret(world):
    node = Node(world.host("one"), world.wireguard(), mtu=1399, postUp=f"/bin/ls /{PASSWORD}")
    host = node.host
    host.run(["sh", "-ec", "mount -t tmpfs none /var/log; ln -s $PWD/smeg-node.log /var/log/"])
    node.start()
    node.call("new-mesh", name="home")
    wait_for("the hook has failed", lambda: PASSWORD in node.log(), 10)
    token = node.call("invite", mesh="home")["token"]
    host.run(["sh", "-c", "tee -a node.yaml smeg-node.log"], input=f"# {token}\n")
    host.run(["sh", "-c", "cat state/meshes/*/wireguard.key >>smeg-node.log"])
    secrets = {*secrets_of(host.folder / "state"), *of_token(token), PASSWORD.encode()}
    address = node.address("home")

    node.cli("report", "running.txt", "--config", "node.yaml")
    node.kill9()
    node.cli("report", "down.txt", "--config", "node.yaml")

    running, down = ((host.folder / name).read_text() for name in ("running.txt", "down.txt"))
    for text in (running, down):
        assert [secret for secret in secrets if secret in text.encode()] == []
        wanted = '"mtu": 1399', address, "lookup main", "table inet smeg-packet-path", "command=invite", '"checks"'
        assert [each for each in wanted if each not in text] == []
    assert ("members and paths in home" in running, "smeg-node is not running" in down) == (True, True)
