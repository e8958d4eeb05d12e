"""Fixtures for tests of concurrent changes."""

import pytest


@pytest.fixture
def without_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Admins wait neither for a sync nor for a delivery, so that a test decides what they know, and when they sign."""
    monkeypatch.setattr("actors.membership.sync.SYNC_SECONDS", 0.0)
    monkeypatch.setattr("actors.membership.deliveries.DELIVERY_SECONDS", 0.0)
    monkeypatch.setattr("actors.membership.deliveries.SHORT_WAIT", 0.0)
    monkeypatch.setattr("actors.mesh.authority.Authority.has_other_admin", lambda authority: False)
