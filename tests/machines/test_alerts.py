"""The installed service sends alerts to a real ntfy, over TLS and with a login."""

import pytest
import trustme

from tests.helpers.nodes import wait_for_value
from tests.machines.ntfy import PASSWORD, Ntfy
from tests.machines.user import form_mesh, install

pytestmark = pytest.mark.parametrize("release", [13], scope="module")
TOPIC = "secret-topic"
OUTAGE = "nas in home is offline (seen from vps)"
RECOVERY = "nas in home is back online (seen from vps)"


def add(machine, url):
    return machine.attempt("smeg-cli notify add - --after 10s", stdin=url.encode())


def test_the_phone_hears_of_an_outage_and_a_recovery_once(bed):
    authority = trustme.CA()
    ntfy = Ntfy(bed.router, authority)
    vps, nas = bed.boot("vps", "nas", packages=["ca-certificates"])
    install(vps, nas)
    form_mesh(vps, nas)

    untrusted = add(vps, ntfy.url(TOPIC))
    assert (untrusted.returncode, "certificate is not valid" in untrusted.stdout) == (3, True), untrusted.stdout
    vps.write("/usr/local/share/ca-certificates/test.crt", authority.cert_pem.bytes().decode())
    vps.run("update-ca-certificates")
    refused = add(vps, ntfy.url(TOPIC, password="wrong"))
    assert (refused.returncode, "401 Unauthorized" in refused.stdout) == (3, True), refused.stdout
    added = add(vps, ntfy.url(TOPIC))
    assert added.returncode == 0, added.stdout
    (test_message,) = ntfy.messages(TOPIC)
    assert test_message.startswith("Test: vps ")

    nas.pull_plug()
    nas.wait_until_off()
    wait_for_value("the messages", lambda: ntfy.messages(TOPIC), [test_message, OUTAGE], 90)
    vps.eventually("smeg-cli notify list | grep 'reported offline.*nas'")
    # The next daemon has to know the webhook, and what was reported.
    vps.run("systemctl restart smeg-node")
    vps.eventually("smeg-cli members | grep 'nas .*pruned'", 60)
    nas.switch_on()
    wait_for_value("the messages", lambda: ntfy.messages(TOPIC), [test_message, OUTAGE, RECOVERY], 120)

    shown = untrusted.stdout + refused.stdout + added.stdout
    shown += vps.run("smeg-cli --json notify list; smeg-cli --json status || true; journalctl --no-pager")
    assert TOPIC not in shown
    assert PASSWORD not in shown
