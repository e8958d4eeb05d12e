"""A simulated mesh with a phone, and who has a tunnel with the phone."""

from smeg.documents.addresses import overlay_address
from smeg.documents.keys import wireguard_text
from tests.mesh.worlds import quick_mesh

KEY = bytes(range(32))


class MeshWithPhone:
    def __init__(self, **options) -> None:
        self.world = quick_mesh(1, 4)
        self.founder, self.admin, self.first, self.spare = self.world.hosts
        self.world.run(5)
        self.founder.ask("admin-add", mesh="demo", node=self.admin.name)
        self.add_phone(**options)

    def add_phone(self, **options) -> None:
        key = wireguard_text(KEY)
        self.first.ask("add-device", mesh="demo", name="phone", wireguard=key, spare=self.spare.name, **options)
        assert self.world.run(20, lambda: has_tunnel(self.first) and has_tunnel(self.spare))
        assert self.world.run(20, lambda: knows(self.founder) and knows(self.admin))

    def restart(self, host, clock_error=0) -> None:
        host.crash()
        host.runtime.wall_error += clock_error
        host.start()
        self.world.run(15)


def plan(host) -> str:
    return str(host.dashboard.plan("demo"))


def has_tunnel(host) -> bool:
    return wireguard_text(KEY) in plan(host)


def knows(host) -> bool:
    """Whether the host lists the phone, or has a route to it."""
    view = host.dashboard.find("demo")
    return bool(view.facts.at(host.runtime.wall()).devices) or str(overlay_address(view.id, KEY)) in plan(host)
