"""Measures with dnsperf how many DNS queries a second are answered, from the zone of a large mesh.

The server is the same as in a daemon, but has a process of its own and no other actors. dnsperf asks for names in
random order, and about one in ten does not exist.
"""

import multiprocessing
import os
import random
import select
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from ipaddress import IPv6Address
from multiprocessing.connection import Connection
from pathlib import Path

from actors.dns.edges.dns_server import DnsServer
from actors.dns.responder import Responder
from scenarios.simulated.mesh_documents import MeshDocuments
from smeg import messages as m
from smeg.crdt.document_store import DocumentStore
from smeg.dns.zone import Zone
from smeg.documents.certificates import Role
from smeg.documents.keys import new_secret, node_key, x25519_public
from smeg.documents.verifier import Verifier
from smeg.model.mesh_facts import MeshFacts
from smeg.util.replacing import replace
from smeg.util.schedule import Schedule

MESH = "bench"
HERE = IPv6Address("::1")
SECONDS = 10
FIGURES = ("Queries per second", "Queries lost", "Average Latency (s)", "Response codes")
"""The lines of dnsperf's output that are shown."""


def serve(count: int, ready: Connection) -> None:
    """Run the server, until the process is ended. Sends its port as soon as it can be asked."""
    identity, curve = new_secret(os.urandom), new_secret(os.urandom)
    credentials = MeshDocuments(MESH, identity, curve, count, wall := int(time.time()), os.urandom)
    documents = list(credentials.shared)
    for number in range(count):
        own, wireguard, curve = (new_secret(os.urandom) for _ in range(3))
        public = x25519_public(wireguard), x25519_public(curve)
        certificate, credential = credentials.admit(node_key(own), *public, Role.PEER)
        record = credentials.record(f"node-{number}", "192.0.2.1", credential.hash, own, Role.PEER)
        documents += [certificate.raw, credential.raw, record]
    store = DocumentStore(credentials.mesh.id, Verifier())
    store.accept_documents(documents, wall)
    zone = Zone([HERE])
    zone.update(m.MeshStarted(credentials.mesh.id, MESH, "", ""))
    mesh, members = credentials.mesh.id, store.roster.members
    facts = replace(MeshFacts.without_documents(mesh), members=members)
    zone.update(m.FactsChanged(mesh, facts, m.AuthorityChanged(mesh, {}, ()), m.MembersChanged(mesh, members)))
    responder, server = Responder(zone), DnsServer(HERE, 0)
    ready.send(server.port)
    while True:
        select.select([server.descriptor], [], [], 1.0)
        now = time.monotonic()
        for query in server.receive(zone.allows_queries_from, now):
            query.reply(responder.answer(query.raw, query.tcp, now))
        server.act(Schedule(now))


def questions(count: int) -> Iterator[str]:
    """The queries, in the format of dnsperf."""
    for number in random.sample(range(count), count):
        yield f"node-{number}.{MESH}.smeg AAAA"
        if random.random() < 0.1:
            yield f"nobody-{number}.{MESH}.smeg AAAA"


def measure(members: int) -> Iterator[tuple[str, str]]:
    if shutil.which("dnsperf") is None:
        yield "dnsperf", "not installed"
        return
    here, there = multiprocessing.Pipe()
    server = multiprocessing.Process(target=serve, args=(members, there), daemon=True)
    server.start()
    try:
        port = here.recv()
        with tempfile.TemporaryDirectory() as folder:
            file = Path(folder, "questions")
            file.write_text("\n".join(questions(members)) + "\n")
            argv = ["dnsperf", "-s", str(HERE), "-p", str(port), "-d", str(file), "-l", str(SECONDS), "-c", "4"]
            done = subprocess.run(argv, capture_output=True, text=True, timeout=SECONDS + 30, check=True)
    finally:
        server.kill()
    lines = (line.partition(":") for line in done.stdout.splitlines())
    said = {label.strip(): value.strip() for label, _, value in lines}
    for figure in FIGURES:
        yield figure, said[figure]
