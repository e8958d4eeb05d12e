"""Injects a script's faults into the simulator: into the simulated network, or into the affected hosts."""

from collections.abc import Mapping

from scenarios.runner.testbed import ResolvedAction
from scenarios.script import actions as a
from scenarios.simulated.network import Network
from scenarios.simulated.simulated_host import SimulatedHost
from scenarios.simulated.tracing import Tracer
from scenarios.simulated.wireguard import WireGuard


class SimulatedActions:
    def __init__(self, hosts: Mapping[str, SimulatedHost], network: Network, tracer: Tracer) -> None:
        self._hosts = hosts
        self._network = network
        self._tracer = tracer

    def do(self, act: ResolvedAction) -> None:
        """Raises `LocalError` if the action is impossible."""
        network = self._network
        internet = self._tracer.internet
        match act.action:
            case a.Partition():
                # The sides contain all hosts. They are set by name, because two hosts may have the same key.
                for number, side in enumerate(act.sides, 1):
                    for name in side:
                        self._hosts[name].station.side = number
            case a.Heal():
                network.heal()
                if internet is not None:
                    internet.blocked.clear()
                for host in self._hosts.values():
                    network.set_link(host.station, mute=False, deaf=False)
            case a.Block(only_udp=True):
                assert internet is not None, "a script that blocks something has networks"
                internet.blocked.update(map(frozenset, act.pairs))
            case a.Block():
                for one, other in act.pairs:
                    network.blocked |= {(one, other), (other, one)}
            case a.DropOffloaded():
                assert isinstance(self._tracer.tunnels, WireGuard), "a script with this verb has networks"
                if act.undo:
                    self._tracer.tunnels.dropping_offloaded.difference_update(act.hosts)
                else:
                    self._tracer.tunnels.dropping_offloaded.update(act.hosts)
            case a.Duplicate(share):
                network.duplicate = 0.0 if act.undo else share
            case a.Reorder(share):
                network.reordered = 0.0 if act.undo else share
            case _:
                for name in act.hosts:
                    self._do_on_host(self._hosts[name], act)

    def _do_on_host(self, host: SimulatedHost, act: ResolvedAction) -> None:
        match act.action:
            case a.Start():
                host.start_daemon()
            case a.Stop():
                host.stop_daemon()
            case a.Kill():
                host.kill_daemon()
            case a.PowerOff():
                host.lose_power()
                self._tracer.packets.remove(host.name)
                self._tracer.tunnels.forget(host.name)
            case a.Pause() if not act.undo:
                host.pause()
            case a.Pause() | a.Resume():
                host.runtime.resume()
            case a.Throttle(_, share):
                host.throttle(None if act.undo else share)
            case a.Isolate(receiving=True):
                self._network.set_link(host.station, deaf=True)
            case a.Isolate():
                self._network.set_link(host.station, mute=True)
            case a.Loss(share):
                self._network.set_link(host.station, added_loss=0.0 if act.undo else share)
            case a.Delay(by):
                self._network.set_link(host.station, added_delay=0.0 if act.undo else by)
            case a.Flap():
                self._network.set_link(host.station, cut=not act.undo)
            case a.Roam() if host.arguments["role"] == "peer":
                host.move()
                self._tracer.tunnels.moved(host.name)
            case a.Roam() | a.NatRebind():
                self._network.forget(host.station)
                self._tracer.tunnels.moved(host.name)
            case a.Clock(_, jump, drift):
                host.runtime.wall_error += jump
                host.runtime.drift(drift)
            case a.DiskFull():
                host.disk.is_full = not act.undo
            case a.CorruptState():
                host.disk.corrupt()
                host.has_documents = False
            case a.CopyState():
                host.clone_from(self._hosts[act.original])
            case a.Advertise() | a.Withdraw():
                host.set_probe_target(exists=isinstance(act.action, a.Advertise))
            case _:
                raise AssertionError(f"{act.action} is no fault of a host")
