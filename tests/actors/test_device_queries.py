"""A peer does not ask its own resolvers for a device whose way to the internet is blocked."""

from __future__ import annotations

from contextlib import closing

import dns.message
import dns.rcode
import pytest

from actors.exit_dns import ExitDnsActor
from actors.runtimes.threads import ThreadedRuntime
from smeg import messages as m
from smeg.documents.addresses import overlay_address
from smeg.edges.serving.exit_dns import RedirectedQuery
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.static_clients import NEVER, StaticClient
from tests.edges.resolvers import giving, resolver_factory
from tests.helpers.builders import MadeMesh

MESH = MadeMesh("home").id
KEY = b"p" * 32


@pytest.mark.parametrize("has_device_dns", [False, True])
def test_a_device_whose_exit_is_gone_gets_a_failure_at_once(has_device_dns: bool) -> None:
    """The query is handed to the actor, because loopback does not have the address of the device."""
    answers: list[bytes] = []
    query = dns.message.make_query("www.example.org", "A").to_wire()
    with resolver_factory() as make:
        servers = [make(giving("192.0.2.1")).server]
        chosen = servers[0] if has_device_dns else None
        with closing(ExitDnsActor(ThreadedRuntime(), "n" * 52, "smeg", 0, lambda: servers, True, chosen)) as actor:
            for message in (
                m.MeshStarted(MESH, "home", "fd00::1", "smeg-home"),
                m.StaticClientsServed(MESH, (StaticClient("phone", KEY, NEVER, DeviceDetails(KEY, exit=True)),)),
                m.HostForDevices(MESH, exit_interface="", is_direct=False),
            ):
                actor.handle(message, 0.0)
            actor._answer_device(
                RedirectedQuery(query, overlay_address(MESH, KEY), False, answers.append, pytest.fail), MESH, 0.0
            )
    assert [dns.message.from_wire(each).rcode() for each in answers] == [dns.rcode.SERVFAIL]
