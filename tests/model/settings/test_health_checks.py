"""The notation of `name add --check`."""

import pytest

from smeg.model.settings.health_checks import HealthCheck, parse_check


@pytest.mark.parametrize(
    ("text", "check"),
    [
        ("", HealthCheck()), ("tcp", HealthCheck()), ("tcp://:5432", HealthCheck(port=5432)),
        ("none", HealthCheck("none")), ("/up?a", HealthCheck(path="/up?a")), ("//up", HealthCheck(path="//up")),
        ("https://:443/healthz", HealthCheck("https", 443, "/healthz")),
        ("http://:8008", HealthCheck("http", 8008, "/")), ("https:///up", HealthCheck("https", None, "/up")),
    ],
)  # fmt: skip
def test_a_check_is_read_and_survives_being_stored(text, check):
    assert parse_check(text) == parse_check(str(check)) == check


@pytest.mark.parametrize(
    "text", ["up", "http://web/up", "http://:0/", "http://:65536/", "ftp://:21/", "tcp://:1/up", "/a b", "/up\n", ":80"]
)
def test_other_texts_are_refused(text):
    with pytest.raises(ValueError, match=r"path|port"):
        parse_check(text)
