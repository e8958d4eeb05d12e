"""Makes two devices with one name, which only peers that are cut off from each other can add."""

from tests.access.company import Company


def with_two_phones(hosts=2):
    world = Company(hosts)
    admin, peer, *_ = world.hosts
    world.hire(peer)
    world.cut_off(peer)
    for host in (admin, peer):
        host.add_device("phone")
    world.cut_off()
    assert world.run(120, lambda: len(admin.view.facts.devices) == len(peer.view.facts.devices) == 2)
    return world.hosts
