"""When the Node actor serves DNS to devices."""

import sys
from types import SimpleNamespace
from typing import Any

import pytest

from actors.node.device_support import DeviceSupport
from actors.node.environment import ActorForDevices
from actors.node.optional_actors import _load_exit_dns
from actors.runtime.address import ActorKind
from smeg import messages as m


def test_devices_get_dns_once_its_code_can_be_loaded(monkeypatch: pytest.MonkeyPatch) -> None:
    unused: Any = None
    optional = {ActorKind.DNS: ActorForDevices(unused, load_code=_load_exit_dns, check_interface=unused)}
    factory: Any = SimpleNamespace(environment=SimpleNamespace(optional=optional))
    device: Any = SimpleNamespace(details=True)
    support = DeviceSupport(factory, unused)
    with monkeypatch.context() as broken:
        broken.setitem(sys.modules, "actors.dns.exit_actor", None)
        support.handle(m.DevicesServed("mesh", (device,)))
    assert (len(support.problems()), list(support.optional_actors())) == (1, [])
    support.handle(m.DevicesServed("mesh", (device,)))
    assert (support.problems(), list(support.optional_actors())) == ([], [ActorKind.DNS])
