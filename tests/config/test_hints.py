"""A value in the notation of another program gets a hint that works when it is followed."""

import pytest

from smeg.config.configuration import parse
from smeg.config.lint import lint
from smeg.errors import LocalError


@pytest.mark.parametrize(
    ("key", "written", "meant"),
    [
        ("publicEndpoint", "https://vpn.example.org", "vpn.example.org"),
        ("publicEndpoint", "https://ada:secret@vpn.example.org:8443/secret", "vpn.example.org:8443"),
        ("metricsListen", "http://127.0.0.1:9100/metrics", "127.0.0.1:9100"),
        ("dnsUpstream", "127.0.0.1#5335", "127.0.0.1:5335"),
        ("deviceDns", "127.0.0.1@5335", "127.0.0.1:5335"),
        ("share", "10.1.0.0/24, 10.2.0.0/24", "[10.1.0.0/24, 10.2.0.0/24]"),
        ("importRoutes", "10.0.0.0/8, !fd00::/8", "[10.0.0.0/8, '!fd00::/8']"),
        ("acceptNames", "a.lan b.lan", "[a.lan, b.lan]"),
        ("name", "paris.home.smeg", "paris"),
    ],
)
def test_the_suggested_value_is_valid(key: str, written: str, meant: str) -> None:
    with pytest.raises(LocalError) as raised:
        parse(f"{key}: {written}", "file")
    assert f"did you mean {meant}?" in raised.value.problem.message
    assert "secret" not in raised.value.problem.message
    parse(f"{key}: {meant}", "file")


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        ("allow:\n- {from: tag: staff, to: nas}", "expected tag:staff"),
        ("exitExcept: user: backup", "expected user:backup"),
        ("exitExcept: [user: backup]", "did you mean user:backup"),
        ("dnsUpstream: ::1#5335", "[::1]:5335"),
        ("dnsUpstream: tls://192.0.2.1", "only plain DNS"),
        ("exitUse: vpn.example.org", "expected NODE or NODE.MESH.smeg"),
        ("mtu: https://example.org/secret", "'https://...'"),
    ],
)
def test_the_cause_is_named(text: str, hint: str) -> None:
    with pytest.raises(LocalError) as raised:
        parse(text, "file")
    assert hint in raised.value.problem.message


@pytest.mark.parametrize("text", ["share: {}", "share: {{network: {}}}", "exitExcept: {}", "importRoutes: {}"])
def test_an_address_that_looks_like_a_subnet_keeps_its_meaning_with_a_warning(text: str) -> None:
    def warnings(value: str) -> list[str]:
        return [each for each in lint(text.format(value), "file", None) if "no length" in each]

    assert parse(text.format("192.168.1.0"), "file") == parse(text.format("192.168.1.0/32"), "file")
    assert "192.168.1.0/24" in warnings("192.168.1.0")[0]
    assert warnings("192.168.1.0/32") == warnings("192.168.1.7") == []
