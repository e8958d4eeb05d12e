"""Two programs for the hosts of a test: a public DNS server that also speaks TLS (RFC 7858), and a model of Android's
stub resolver. `tests.daemons.public_dns` runs them."""

import socket
import ssl
import sys
from contextlib import suppress
from threading import Thread

import dns.exception
import dns.message
import dns.query
import dns.rcode
import dns.rrset

TIMEOUT = 2.0
"""Seconds for one query."""
_NO_ANSWER = (OSError, EOFError, dns.exception.DNSException)


def serve(address: str, certificate: str, name: str, value: str) -> None:
    """Serve one A record over UDP and TLS, and deny all other names."""

    def answer(query: dns.message.Message) -> dns.message.Message:
        response = dns.message.make_response(query, recursion_available=True)
        asked = query.question[0].name
        if asked.to_text(omit_final_dot=True) == name:
            response.answer.append(dns.rrset.from_text(asked, 60, "IN", "A", value))
        else:
            response.set_rcode(dns.rcode.NXDOMAIN)
        return response

    def serve_udp() -> None:
        while True:
            query, _, sender = dns.query.receive_udp(udp)
            dns.query.send_udp(udp, answer(query), sender)

    udp = socket.socket(type=socket.SOCK_DGRAM)
    udp.bind((address, 53))
    Thread(target=serve_udp, daemon=True).start()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    listener = context.wrap_socket(socket.create_server((address, 853)), server_side=True)
    while True:
        with suppress(*_NO_ANSWER), listener.accept()[0] as client:
            query, _ = dns.query.receive_tcp(client)
            dns.query.send_tcp(client, answer(query))


def resolve(name: str, *servers: str) -> None:
    """Print the IPv4 address of a name, as Android finds it with "Private DNS: Automatic".

    If any server answers over TLS, the others are never asked. The first answer counts, even NXDOMAIN."""
    query = dns.message.make_query(name, "A")
    answers = []
    for server in servers:
        with suppress(*_NO_ANSWER):
            answers.append(dns.query.tls(query, server, TIMEOUT, verify=False))
    if not answers:
        for server in servers:
            with suppress(*_NO_ANSWER):
                answers.append(dns.query.udp(query, server, TIMEOUT))
    if answers:
        print(*(record for records in answers[0].answer for record in records))


if __name__ == "__main__":
    {"serve": serve, "resolve": resolve}[sys.argv[1]](*sys.argv[2:])
