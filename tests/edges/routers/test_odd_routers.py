"""Whatever a router answers, the ports are opened or the error names the router."""

import pytest

from smeg.documents.endpoints import Endpoint
from smeg.edges.port_mapping import mappings as port_mapping
from smeg.errors import LocalError
from tests.edges.routers.emulated_router import (
    DESCRIPTION,
    NONCE,
    OUTSIDE,
    PORT,
    EmulatedRouter,
    http,
    nat_pmp_answers,
    pcp_answer,
    soap,
)

OPENED = Endpoint(OUTSIDE, PORT[1])


@pytest.fixture
def router(monkeypatch: pytest.MonkeyPatch) -> EmulatedRouter:
    return EmulatedRouter(monkeypatch)


def refusal(router: EmulatedRouter) -> str:
    with pytest.raises(LocalError, match="the router") as raised:
        router.open_port()
    return raised.value.problem.message


def test_port_zero_is_refused_in_each_protocol_and_the_next_protocol_is_tried(router: EmulatedRouter) -> None:
    router.pcp = pcp_answer(external=0)
    assert "port 0" in refusal(router)
    router.pcp, router.nat_pmp = b"", nat_pmp_answers(external=0)
    assert "port 0" in refusal(router)
    router.pcp, router.nat_pmp = pcp_answer(external=0), nat_pmp_answers()
    assert router.open_port() == OPENED


@pytest.mark.parametrize("declared", ["ANSI", "gb2312", "utf-16", "idna", "hex"])
@pytest.mark.parametrize("used", ["latin-1", "utf-8-sig", "utf-16"])
def test_a_description_is_read_whatever_encoding_it_declares(router: EmulatedRouter, declared: str, used: str) -> None:
    router.description = http(f'<?xml version="1.0" encoding="{declared}"?><!-- é -->{DESCRIPTION}'.encode(used))
    router.action = http(soap())
    assert router.open_port() == OPENED


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_a_document_type_is_refused_in_each_encoding(router: EmulatedRouter, encoding: str) -> None:
    router.description = http(f'<!DOCTYPE root [<!ENTITY a "b">]>{DESCRIPTION}'.encode(encoding))
    router.action = http(soap())
    assert "does not answer" in refusal(router)


@pytest.mark.parametrize("lease", ["9" * 400, "-" + "9" * 400, "9" * 5000, "-1", "1e9", ""], ids=lambda text: text[:4])
def test_an_impossible_lease_is_ignored(router: EmulatedRouter, lease: str) -> None:
    router.description, router.action = http(DESCRIPTION.encode()), http(soap(NewLeaseDuration=lease))
    assert router.open_port() == OPENED


def test_the_words_of_a_router_are_shown_as_one_short_line(router: EmulatedRouter) -> None:
    router.description, router.action = http(DESCRIPTION.encode()), http(soap())
    router.adding = http(soap(errorCode="7\n" * 500, errorDescription="full\n\x9b2J" * 500), 500)
    message = refusal(router)
    assert "full" in message
    assert message.isprintable()
    assert len(message) < 300


@pytest.mark.parametrize(("lease", "lasts"), [(30, 30), (3600, port_mapping.MAX_SILENCE)])
def test_a_silent_router_is_not_trusted_beyond_the_lease(
    router: EmulatedRouter, monkeypatch: pytest.MonkeyPatch, lease: int, lasts: float
) -> None:
    now, mappings = 0.0, port_mapping.PortMappings(NONCE)
    monkeypatch.setattr(port_mapping, "clock", lambda: now)
    router.pcp = pcp_answer(seconds=lease)
    mappings.keep_open([PORT])
    router.pcp, now = b"", lasts - 1
    assert mappings.keep_open([PORT]) == {PORT: OPENED}
    now = lasts + 1
    with pytest.raises(LocalError, match="does not answer"):
        mappings.keep_open([PORT])


def test_a_disconnected_service_is_passed_over(router: EmulatedRouter) -> None:
    disconnected = DESCRIPTION.replace(">/c<", ">/disconnected<")
    router.description, router.action = http(disconnected.encode()), http(soap())
    assert "0.0.0.0 is not public" in refusal(router)
    router.description = http(f"<all>{disconnected}{DESCRIPTION}</all>".encode())
    assert router.open_port() == OPENED
