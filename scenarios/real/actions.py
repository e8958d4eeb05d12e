"""Injects a script's faults into the real testbed: network faults at the switch, others at the affected hosts."""

from collections.abc import Mapping

from scenarios.real.real_host import RealHost
from scenarios.real.underlay import Underlay
from scenarios.real.views import ViewPoller
from scenarios.runner.testbed import ResolvedAction
from scenarios.script import actions as a


class RealActions:
    def __init__(self, hosts: Mapping[str, RealHost], views: Mapping[str, ViewPoller], underlay: Underlay) -> None:
        self._hosts = hosts
        self._views = views
        self._underlay = underlay

    def do(self, act: ResolvedAction) -> None:
        """Raises `LocalError` if the action is impossible."""
        links = self._underlay.links
        match act.action:
            case a.Partition():
                links.sides = tuple(frozenset(map(self._link_name, side)) for side in act.sides)
            case a.Heal():
                links.sides = ()
                links.blocked.clear()
                links.without_udp.clear()
                for link in links.by_name.values():
                    link.mute = link.deaf = False
            case a.Block(only_udp=only_udp):
                pairs = {(self._link_name(one), self._link_name(other)) for one, other in act.pairs}
                blocked_pairs = links.without_udp if only_udp else links.blocked
                blocked_pairs.update(pairs)
            case a.Duplicate(share):
                links.duplicate = 0.0 if act.undo else share
            case a.Reorder(share):
                links.reordered = 0.0 if act.undo else share
            case _:
                for name in act.hosts:
                    self._do_on_host(self._hosts[name], act)
        self._underlay.apply()

    def _link_name(self, host: str) -> str:
        return self._hosts[host].uplink_host.link

    def _do_on_host(self, host: RealHost, act: ResolvedAction) -> None:
        link = self._underlay.links.by_name[host.uplink_host.link]
        match act.action:
            case a.Start():
                self._views[host.name].forget()
                host.start_daemon()
            case a.Stop():
                host.stop_daemon()
            case a.Kill():
                host.kill_daemon()
            case a.PowerOff():
                host.lose_power()
            case a.Pause() if not act.undo:
                host.pause()
            case a.Pause() | a.Resume():
                host.resume()
            case a.Isolate(receiving=True):
                link.deaf = True
            case a.Isolate():
                link.mute = True
            case a.Loss(share):
                link.losses["fault"] = 0.0 if act.undo else share
            case a.Delay(by):
                link.delays["fault"] = 0.0 if act.undo else by
            case a.Flap():
                self._underlay.cut(host.uplink_host.link, "up" if act.undo else "down")
            case a.Roam() | a.NatRebind():
                host.change_address()
            case a.Clock(_, jump, drift):
                host.change_clocks(jump, drift)
            case a.DiskFull() if act.undo:
                host.free_disk()
            case a.DiskFull():
                host.fill_disk()
            case a.CorruptState():
                host.corrupt()
            case a.CopyState():
                host.clone_from(self._hosts[act.original])
            case a.Advertise() | a.Withdraw():
                host.set_probe_target(exists=isinstance(act.action, a.Advertise))
            case _:
                raise AssertionError(f"{act.action} is no fault of a host")
