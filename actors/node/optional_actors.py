"""Selects the optional actors that a configuration enables, at the start and for every reload.

A reload restarts an actor if a value in its `depends_on` has changed. Rarely used actors are imported lazily. With
dnspython and the port mapping clients, they would make every daemon a tenth larger and slower to start.
"""

from functools import partial
from glob import glob
from hashlib import blake2b
from importlib import import_module
from ipaddress import ip_address

from actors.acl.actor import RulesActor
from actors.host.actor import HostActor
from actors.host.plan import host_settings
from actors.node.environment import ActorForDevices, ActorOnDemand, OptionalActor, ResolvedFallbackActor
from actors.prober.actor import ProberActor
from actors.runtime.address import ActorKind
from actors.runtime.base import AnyActor
from actors.runtime.interface import Runtime
from smeg.acl.in_memory import DryRunRulesTable
from smeg.config.configuration import Config
from smeg.documents.keys import node_key
from smeg.edges.disk import short_names_file, state_files
from smeg.edges.system.late_imports import late_imports
from smeg.model.addressing.ipv4 import mapped
from smeg.model.membership.startup import Keys


def optional_actors(config: Config, runtime: Runtime) -> dict[ActorKind, OptionalActor]:
    """Raises `LocalError` if their code cannot be loaded."""
    with late_imports():
        if config.routes.uses_exit or config.exit.paused_until:
            # These are needed when the exit node fails, and by then an upgrade may have replaced their files.
            import_module("smeg.edges.dns.direct_lookups")
            import_module("actors.control.edges.exit_probe")
        return _enabled_actors(config, runtime)


def _enabled_actors(config: Config, runtime: Runtime) -> dict[ActorKind, OptionalActor]:
    actors: dict[ActorKind, OptionalActor] = {}
    # The subnets that this node routes: its IPv6 prefixes (`behind`), and its shared subnets as IPv4-mapped prefixes.
    networks = config.routes.behind | {mapped(share.network) for share in config.shared_in_force.ipv4}
    # Without an interface, no packets come for these networks, so they need no probes.
    probed = (config.exit_probe, networks if config.has_interfaces else frozenset())
    is_in_use = bool(config.exit_probe or networks)
    actors[ActorKind.PROBER] = ActorOnDemand(lambda _: ProberActor(runtime, *probed), probed, is_in_use=is_in_use)

    if config.port_mapping:
        from actors.port_mapping.actor import PortMappingActor

        actors[ActorKind.PORT_MAPPING] = OptionalActor(lambda keys: PortMappingActor(runtime, _mapping_nonce(keys)))

    upstream = tuple((each.host, each.port) for each in config.dns_upstream if each.port)
    if config.dns_address:
        actors[ActorKind.DNS] = _dns_actor(runtime, config, upstream)

    if config.metrics_listen:
        from actors.metrics.actor import MetricsActor

        (endpoint,) = config.metrics_listen
        metrics = (ip_address(endpoint.host), endpoint.port or 0)
        actors[ActorKind.METRICS] = OptionalActor(lambda _: MetricsActor(runtime, *metrics), depends_on=metrics)

    uses_resolved = config.dns_address and config.dns_resolved and config.has_interfaces
    if config.hosts_file or uses_resolved:
        actors[ActorKind.ETC_HOSTS] = _hosts_actor(runtime, config)

    if config.has_interfaces:
        actors[ActorKind.HOST] = OptionalActor(lambda _: HostActor(runtime, host_settings(config), config.state_dir))
        actors[ActorKind.EXIT_DNS] = _exit_dns_actor(runtime, config)
    if config.has_interfaces and config.container_dns:
        from actors.dns.container_actor import ContainerDnsActor

        make = partial(ContainerDnsActor, runtime, config.dns_zone, upstream)
        # It caches the names that the DNS and hosts file actors report, and has to forget those of a stopped one.
        depends_on = (config.dns_zone, upstream, bool(config.dns_address), bool(config.hosts_file))
        actors[ActorKind.CONTAINER_DNS] = OptionalActor(lambda _: make(), depends_on)

    table_type = None if config.has_interfaces else DryRunRulesTable
    if config.backend == "netstack":
        from actors.userspace.actor import UserspaceActor
        from smeg.edges.netstack.stacks import NetstackRules

        table_type = NetstackRules
        ports = config.socks_port, config.socks_users, config.local_forward, config.publish, config.dns_zone
        actors[ActorKind.USERSPACE] = OptionalActor(lambda _: UserspaceActor(runtime, config), depends_on=ports)

    actors[ActorKind.RULES] = OptionalActor(lambda keys: RulesActor(runtime, node_key(keys.identity), table_type))
    actors[ActorKind.NOTIFY] = _notify_actor(runtime, config)
    return actors


def _notify_actor(runtime: Runtime, config: Config) -> OptionalActor:
    def make(keys: Keys) -> AnyActor:
        with late_imports():
            from actors.alerts.actor import NotifyActor, perform_in_thread
            from smeg.edges.disk.alerts_file import AlertsFiles
        files = AlertsFiles(config.state_dir)
        return NotifyActor(runtime, node_key(keys.identity), config, files, partial(perform_in_thread, config))

    by_mesh = {mesh: values["notify"] for mesh, values in config.meshes.items() if "notify" in values}
    alert_files = (state_files.ALERTS, state_files.ALERTS_ADDED)
    has_file = any(glob(f"{state_files.MESHES}/*/{file.name}", root_dir=config.state_dir) for file in alert_files)
    is_in_use = bool(config.notify) or any(by_mesh.values()) or has_file
    return ActorOnDemand(make, depends_on=(config.notify, by_mesh), is_in_use=is_in_use)


def _dns_actor(runtime: Runtime, config: Config, upstream: tuple[tuple[str, int], ...]) -> OptionalActor:
    from actors.dns.actor import DnsActor

    # This file remembers what each single-label ("short") name, such as `web`, resolves to.
    file_name = short_names_file.DNS_SERVER_FILE if config.hosts_file else short_names_file.FILE
    # Without an interface, there is nothing to register with systemd-resolved, and no lookup to test.
    make = partial(
        DnsActor,
        runtime,
        short_names_path=config.state_dir / file_name,
        addresses=config.dns_address,
        port=config.dns_port,
        zone=config.dns_zone,
        is_metered=config.metered,
        upstream=upstream,
        resolved=config.dns_resolved and config.has_interfaces,
        checks_resolver=config.has_interfaces,
    )
    return OptionalActor(lambda _: make(), depends_on=tuple(make.keywords.values()))


def _hosts_actor(runtime: Runtime, config: Config) -> OptionalActor:
    """The actor that writes the hosts file: always with `hostsFile`, otherwise as the fallback for systemd-resolved."""
    from actors.dns.edges import resolved
    from actors.dns.edges.hosts_file import has_own_lines
    from actors.dns.hosts_actor import HostsActor
    from smeg.edges.dns.host_resolver import HOSTS_FILE

    hosts = (config.state_dir / short_names_file.FILE, config.hosts_file or HOSTS_FILE, config.dns_zone, config.metered)
    make = partial(HostsActor, runtime, *hosts)
    if config.hosts_file:
        return OptionalActor(lambda _: make(), depends_on=hosts)
    has_leftovers = resolved.is_running() and has_own_lines(HOSTS_FILE)
    return ResolvedFallbackActor(lambda _: make(), depends_on=hosts, has_leftovers=has_leftovers)


def _exit_dns_actor(runtime: Runtime, config: Config) -> OptionalActor:
    """The DNS forwarder for members and devices. It always runs on an exit node, and elsewhere only for devices."""
    is_exit = bool(config.exit_in_force.offer)
    device_server = next(((each.host, each.port) for each in config.device_dns if each.port), None)
    public_server = next(((each.host, each.port) for each in config.public_dns if each.port), None)
    settings = (config.dns_zone, is_exit, device_server, public_server, config.remote_devices)

    def make(keys: Keys) -> AnyActor:
        from actors.dns.exit_actor import make_exit_dns

        return make_exit_dns(runtime, keys, *settings)

    if not is_exit:
        return ActorForDevices(make, settings, load_code=_load_exit_dns, check_interface=_check_dns_port)
    _load_exit_dns()
    return OptionalActor(make, depends_on=settings)


def _load_exit_dns() -> None:
    with late_imports():
        import_module("actors.dns.exit_actor")


def _check_dns_port(interface: str) -> None:
    with late_imports():
        from actors.dns.exit_actor import check_port
    check_port(interface)


def _mapping_nonce(keys: Keys) -> bytes:
    return blake2b(b"port-mapping", key=keys.identity.reveal(), digest_size=12).digest()
