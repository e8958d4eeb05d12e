"""The audit log says what a command has changed."""

import pytest

from actors.control.reports.events.change_log import change_fields


@pytest.mark.parametrize(
    ("command", "arguments"),
    [
        ("accept-domain", {"domain": "example.org"}),
        ("add-name", {"name": "wiki", "target": "web"}),
        ("forward-domain", {"domain": "example.org", "target": "web", "second": "db"}),
    ],
)
def test_a_dns_change_is_logged_with_its_domain_and_targets(command: str, arguments: dict[str, str]) -> None:
    assert change_fields(command, arguments, {}) == {"command": command, **arguments}
