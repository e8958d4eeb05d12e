"""Makes the agreements and the states of paths for tests."""

from smeg import messages as m
from smeg.model.tunnels.path_state import AgreedPath, Agreement, PathState


def agreed(mesh, hops=(), dialled=(), by_tcp=()):
    """The `PathsChanged` that has these properties."""
    hops, dialled, agreements = dict(hops), dict(dialled), {}
    for key in (*hops, *dialled, *by_tcp):
        if hops.get(key) == key:
            udp, third_peer = AgreedPath.DIRECT, None
        else:
            third_peer = hops.get(key)
            udp = AgreedPath.PROBING if key in dialled else AgreedPath.DETOUR if third_peer else AgreedPath.NOTHING
        agreements[key] = Agreement(udp, dialled.get(key, ()), third_peer, key in by_tcp)
    return m.PathsChanged(mesh, agreements)


def states(hops=(), dialled=()):
    return {key: PathState(each) for key, each in agreed("", hops, dialled).agreements.items()}
