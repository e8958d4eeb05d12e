"""An exit answers ordinary queries itself, and lets the others reach the public server that they name."""

import sys

import pytest

from tests.broken_hosts.office import FAR, SITES, Office
from tests.helpers.nodes import wait_for_value
from tests.random_hosts.network import FIXED, shell

pytestmark = pytest.mark.slow
KEY = "c2VjcmV0IG9mIHRoZSB0ZXN0"
SERVER = f"""
import select, socket, dns.message, dns.query, dns.rrset, dns.tsigkeyring
keys = dns.tsigkeyring.from_text({{"key": "{KEY}"}})
udp = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
udp.bind(("::", 53))
tcp = socket.create_server(("::", 53), family=socket.AF_INET6, dualstack_ipv6=True)
def answer(query):
    response = dns.message.make_response(query)
    if not query.opcode():
        response.answer.append(dns.rrset.from_text(query.question[0].name, 1, "IN", "A", "192.0.2.99"))
    return response
while ready := select.select([udp, tcp], [], [], 300)[0]:
    if udp in ready:
        query, _, client = dns.query.receive_udp(udp, keyring=keys)
        udp.sendto(answer(query).to_wire(), client)
    else:
        with tcp.accept()[0] as connection:
            dns.query.send_tcp(connection, answer(dns.query.receive_tcp(connection, keyring=keys)[0]))
"""
SIGNED = f"-y hmac-sha256:key:{KEY}"


def test_updates_signed_queries_and_those_without_recursion_reach_only_public_servers(world):
    office = Office(world)
    for name in ("web", "far", "printer"):
        world.hosts[name].start([sys.executable, "-c", SERVER])
    office.use_exit()

    def answer(server, options):
        return shell(office.laptop.host, f"dig +short +tries=1 www.example.org @{server} {options} || true").strip()

    for server in (FIXED["web", 4], FIXED["web", 6]):
        wait_for_value("the server answers", lambda server=server: answer(server, "+norecurse"), "192.0.2.99", 10)
        for transport in ("+notcp", "+tcp"):
            assert answer(server, transport) == SITES[0]
            for options in ("+norecurse", SIGNED, f"+noedns {SIGNED}"):
                assert answer(server, f"{transport} {options}") == "192.0.2.99", (transport, options)
        update = f"server {server}\nzone example.org\nadd new.example.org 1 A 192.0.2.1\nsend\n"
        for transport in ([], ["-v"]):
            office.laptop.host.run(["nsupdate", *SIGNED.split(), *transport], input=update)

    office.far.cli_in_process("unshare", "192.168.2.0/24")
    wait_for_value("a private server", lambda: answer(FIXED["printer", 4], "+tcp +norecurse"), SITES[0], 10)
    assert answer(FAR, "+tcp +norecurse") == SITES[0]
