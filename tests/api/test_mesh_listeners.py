"""The web UI's sockets follow the host's mesh addresses."""

import asyncio

from smeg.api import mesh_listeners
from smeg.api.mesh_listeners import MeshListeners
from smeg.api.serving import make_server

FORMER, NEW = "127.0.0.2", "127.0.0.3"


def test_the_former_address_is_served_again_after_it_has_moved_to_another_interface(monkeypatch):
    listeners = MeshListeners(port=0)
    server = make_server(lambda *_: None)
    server.config.load()
    listeners.attach(server)

    async def served(current, *on_host):
        bindings = [mesh_listeners._Binding(each, "lo", 1) for each in on_host]
        monkeypatch.setattr(mesh_listeners, "_host_bindings", lambda: bindings)
        await listeners.update({current: "home"}, lambda mesh: True)
        return set(listeners.addresses)

    async def rotate():
        assert await served(FORMER, FORMER) == {FORMER}
        assert await served(NEW, NEW) == {NEW}
        assert await served(NEW, NEW, FORMER) == {NEW, FORMER}
        assert await served(NEW) == set()

    asyncio.run(rotate())
