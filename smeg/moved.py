"""Lets programs import modules and names from where they were in a release.

`smeg`, `actors` and `scenarios` install the finder. Python asks it last, only for modules that it has found nowhere
else. So it costs nothing until an old name is imported. `docs/compatibility.md` has the promise, `tests/released/`
tests it.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import cache
from importlib import import_module
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import find_spec
from types import CodeType, ModuleType
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from importlib.abc import Loader
else:
    # At run time this import would load twenty modules that no program needs.
    Loader = object

MODULES = {
    "smeg.documents": """
        keys documents=signing certificates records annexes card addresses endpoints notary=verifier tokens packing
    """,
    "smeg.model": """
        members rings static_clients device_evictions device forwarding hooks route_policy shares=load_sharing
        ways=paths stored
    """,
    "smeg.membership": """
        pool=certificate_store chain replica roster intake ledger membership=core repair range_digest admission
        device_names switchboard
    """,
    "smeg.routing": """
        path_vector passports=foreign_members speaker heard_offers=received_advertisements
        offer_budget=advertisement_budget offer_labels=advertisement_labels routed_mesh routing=core
        route_problems=problems chosen_routes probing
    """,
    "smeg.device": """
        plan wanted=desired_state simulated carriers=relays naming=interface_names
        swallowed=recursive_routes wg_quick chosen_endpoints=member_endpoints nudges
    """,
    "smeg.paths.older": """
        unfit_relays
    """,
    "smeg.names": """
        zone zone_index=index dns_messages
    """,
    "smeg.local": """
        mesh=core joining introduction=contacts company=neighbours own_record=record
        own_carrier=relay own_standing=standing
        own_offers=advertisements own_annexes=annexes own_devices=static_clients remembered saving second_daemon
        discovery authority card_requests mesh_settings=settings guests=evicting
        finding=reachability
    """,
    "smeg.config": """
        config=configuration config_keys=keys config_reading=reading config_text=writing config_values=values
        yaml_nodes predecessor reloading
    """,
    "smeg.liveness": """
        refresh epochs watch=failure_detector watched_links verdicts=member_states claims doubt=isolation
        circle=recipients heartbeat=core accusing=accusations edge=watched_member hearing=own_line parts=detection
    """,
    "smeg.answers": """
        dashboard journal metrics metric_families exposition mesh_view graph graph_text route_reports plan_reports
        convergence checkup forecast
    """,
    "smeg.edges.gossip": """
        transport links listener connections sender targets waiting zap judge frames events routers
    """,
    "smeg.edges.wireguard": """
        backends kernel userspace uapi dry_run routes rtnetlink netlink_errors
    """,
    "smeg.edges.disk": """
        store document_table keyfiles lock mesh_description mesh_folder
    """,
    "smeg.edges.system": """
        host sysctls address_watch underlay resolver hook_run own_process resolved dialling
    """,
    "smeg.edges.serving": """
        control control_group dns_server metrics_server
    """,
    "scenarios.script": """
        script=model script_checking=checking script_files=files script_meaning=meaning script_names=names
        script_nodes=nodes script_reading=reading script_tables=tables
        script_values=values script_writing=writing actions expectations selectors invitations again
    """,
    "scenarios.playing": """
        director checks choosing truth stage story verdicts witnesses run_record chance statuses
        real_traffic=traffic simulated_traffic=traffic
    """,
    "scenarios.simulated": """
        simulation simulated_deeds=actions simulated_gossip=gossip simulated_limits=limits simulated_stage=stage
        network packets players stand_ins tunnels population papers later_version
    """,
    "scenarios.real": """
        real_deeds=actions real_forming=forming real_hosts=players real_limits=limits real_packets=packets
        real_stage=stage real_views=views hosts consoles echoes nat pinger reactor
        abilities installed slow_links underlay wrong_clocks
    """,
    "scenarios.reports": """
        report report_curves=curves report_minds=minds report_run=run report_strips=strips report_topology=topology
        markup
    """,
    "scenarios.searching": """
        attempt drawing drawn_faults drawn_hosts reductions search_commands=commands shrinking soaking process_pool
    """,
}
"""By folder: the modules in it that were beside it in release 1. `old=new` if the module has another name now."""

RENAMED_MODULES = {
    "actors.calendar_queue": "actors.virtual",
    "actors.cast": "actors.environment",
    "actors.descriptors": "smeg.device.descriptors",
    "actors.device_former": "smeg.device.former_interface",
    "actors.device_host": "smeg.device.host_forwarding",
    "actors.device_measuring": "smeg.tunnels.meter",
    "actors.device_pace": "smeg.device.plan_throttle",
    "actors.device_target": "smeg.device.interface_planner",
    "actors.device_tunnels": "smeg.tunnels.monitor",
    "actors.endings": "actors.stop_order",
    "actors.held_messages": "actors.outbox",
    "actors.interface": "smeg.device.interface",
    "actors.makers": "actors.factory",
    "actors.mesh_group": "actors.factory",
    "scenarios.playing.chance": "scenarios.playing.checks",
    "scenarios.playing.choosing": "scenarios.playing.host_chooser",
    "scenarios.playing.story": "scenarios.playing.time_series",
    "scenarios.playing.witnesses": "scenarios.playing.observations",
    "scenarios.real.abilities": "scenarios.real.limits",
    "scenarios.real.players": "scenarios.real.real_host",
    "scenarios.reports.minds": "scenarios.reports.liveness_raster",
    "scenarios.script.again": "scenarios.script.files",
    "scenarios.script.invitations": "scenarios.playing.mesh_commands",
    "scenarios.script.meaning": "scenarios.script.checking",
    "scenarios.script.nodes": "scenarios.script.reading",
    "scenarios.searching.drawn_hosts": "scenarios.searching.drawing",
    "scenarios.searching.process_pool": "scenarios.searching.soaking",
    "scenarios.simulated.landscape": "scenarios.simulated.internet",
    "scenarios.simulated.later_version": "scenarios.simulated.gossip",
    "scenarios.simulated.limits": "scenarios.simulated.stage",
    "scenarios.simulated.papers": "scenarios.simulated.mesh_documents",
    "scenarios.simulated.players": "scenarios.simulated.simulated_host",
    "smeg.api.answers": "smeg.api.responses",
    "smeg.api.changing": "smeg.api.write_operations",
    "smeg.api.configuration": "smeg.api.read_operations",
    "smeg.api.pictures": "smeg.api.read_operations",
    "smeg.api.qr": "smeg.api.write_operations",
    "smeg.api.rates": "smeg.api.guard",
    "smeg.api.reading": "smeg.api.read_operations",
    "smeg.cli.asking": "smeg.cli.settings",
    "smeg.cli.manual": "smeg.cli.shells",
    "smeg.cli.parting": "smeg.cli.losses",
    "smeg.cli.reaching": "smeg.cli.connectivity",
    "smeg.cli.settling": "smeg.cli.config_update",
    "smeg.cli.tokens": "smeg.cli.joining",
    "smeg.cli.tokens_of_mesh": "smeg.cli.inviting",
    "smeg.device.initiation": "smeg.tunnels.initiation",
    "smeg.device.left_paths": "smeg.device.inherited_paths",
    "smeg.device.measured_paths": "smeg.tunnels.measured_paths",
    "smeg.device.nudges": "smeg.tunnels.handshakes",
    "smeg.device.path_size": "smeg.tunnels.path_size",
    "smeg.device.paths": "smeg.device.derived_paths",
    "smeg.device.simulated": "smeg.device.interface_model",
    "smeg.documents.card": "smeg.documents.profile",
    "smeg.documents.rulings": "smeg.documents.admin_documents",
    "smeg.edges.disk.worked_endpoints": "smeg.edges.disk.mesh_folder",
    "smeg.edges.gossip.judge": "smeg.edges.gossip.message_filter",
    "smeg.edges.gossip.knock": "smeg.tunnels.initiation",
    "smeg.edges.gossip.links": "smeg.edges.gossip.dialler",
    "smeg.edges.gossip.own_places": "smeg.edges.gossip.proven_endpoints",
    "smeg.edges.gossip.waiting": "smeg.edges.gossip.socket_poller",
    "smeg.edges.system.address_watch": "smeg.edges.system.host_watch",
    "smeg.edges.system.dialling": "smeg.edges.system.tcp_probe",
    "smeg.edges.system.filter_keeper": "smeg.edges.system.forward_rules",
    "smeg.edges.system.host": "smeg.edges.system.host_facts",
    "smeg.edges.system.knocks": "smeg.edges.system.udp_probes",
    "smeg.edges.system.links": "smeg.edges.system.interfaces",
    "smeg.edges.system.networkd": "smeg.edges.system.host_facts",
    "smeg.edges.system.open_files": "smeg.edges.system.own_process",
    "smeg.edges.system.program": "smeg.edges.system.standard_streams",
    "smeg.edges.system.resolved_links": "smeg.edges.system.resolved",
    "smeg.edges.system.talkers": "smeg.edges.system.traffic_sample",
    "smeg.edges.wireguard.attributes": "smeg.edges.wireguard.netlink",
    "smeg.edges.wireguard.generic_netlink": "smeg.edges.wireguard.kernel",
    "smeg.edges.wireguard.peer_messages": "smeg.edges.wireguard.kernel",
    "smeg.edges.wireguard.route_socket": "smeg.edges.wireguard.rtnetlink",
    "smeg.edges.wireguard.rules": "smeg.edges.wireguard.policy_routing",
    "smeg.liveness.accusations": "smeg.liveness.failure_detector",
    "smeg.liveness.accusers": "smeg.liveness.false_death_alarm",
    "smeg.liveness.claims": "smeg.liveness.dissemination",
    "smeg.liveness.own_beats": "smeg.liveness.beat_schedule",
    "smeg.liveness.own_line": "smeg.liveness.local_health",
    "smeg.liveness.suspicion": "smeg.liveness.flap_damping",
    "smeg.local.advertisements": "smeg.local.annexes",
    "smeg.local.card_requests": "smeg.local.profile_commands",
    "smeg.local.listing": "smeg.local.admin_duties",
    "smeg.local.neighbours": "smeg.local.directory",
    "smeg.local.parting": "smeg.local.leaving",
    "smeg.local.root_key": "smeg.local.admins",
    "smeg.local.standing": "smeg.local.membership_alarms",
    "smeg.local.static_clients": "smeg.local.static_client_host",
    "smeg.local.vouching": "smeg.local.static_client_host",
    "smeg.model.gone": "smeg.model.former_members",
    "smeg.model.paths": "smeg.model.advertised_routes",
    "smeg.paths.desk": "smeg.paths.context",
    "smeg.paths.dialling": "smeg.paths.direct_paths",
    "smeg.paths.key_letters": "smeg.paths.key_messages",
    "smeg.paths.last_resort": "smeg.paths.tcp_fallback",
    "smeg.paths.letters": "smeg.paths.path_messages",
    "smeg.paths.pairs": "smeg.paths.detours",
    "smeg.routing.speaker": "smeg.routing.member_advertisements",
}
"""Modules that got another name after release 2."""

NAMES = {
    "actors.daemon": "actors.config_file actors.program",
    "actors.device": "smeg.device.plan_throttle smeg.device.interface",
    "actors.gossip": "actors.outbox actors.own_addresses",
    "actors.node": "actors.mesh_supervision",
    "scenarios.playing.director": "scenarios.script.actions",
    "scenarios.real.hosts": "scenarios.real.namespaces",
    "scenarios.reports.run": "scenarios.playing.time_series",
    "scenarios.script.checking": "scenarios.script.actions",
    "scenarios.script.values": "smeg.notation",
    "scenarios.simulated.gossip": "actors.beats",
    "smeg.answers.dashboard": "smeg.answers.problems",
    "smeg.api.models": "smeg.api.bodies smeg.api.notations",
    "smeg.cli.program": "smeg.cli.settings",
    "smeg.device.relays": "smeg.device.hops",
    "smeg.documents.admin_documents": "smeg.documents.removes",
    "smeg.documents.records": "smeg.documents.removes",
    "smeg.edges.wireguard.routes": "smeg.edges.wireguard.policy_routing",
    "smeg.edges.wireguard.rtnetlink": "smeg.edges.wireguard.netlink_errors smeg.edges.wireguard.host_backend",
    "smeg.liveness.core": "smeg.liveness.detection",
    "smeg.liveness.failure_detector": "smeg.liveness.beat",
    "smeg.local.core": "smeg.local.contacts smeg.local.leaving smeg.local.progress smeg.local.publishing",
    "smeg.membership.core": "smeg.membership.introductions smeg.membership.rumours smeg.membership.repair_rounds",
}
"""Modules from which some names have moved, and the modules where these names are now."""

RENAMED = """
    ANSWER=ANSWER_TIMEOUT Account=SoakState Act=PlannedAct Asking=Body BROKEN=OUTAGE_ECHOES Became=TranslatedKey
    Bounds=SoakLimits CHECK=CHECK_INTERVAL Card=NodeProfile Cast=ActorEnvironment Choice=RelayChoice
    ChosenEndpoints=MemberEndpoints Circle=Recipients Company=MemberDirectory Daemon=DaemonFacts Deed=PlannedAct
    Deeds=SimulatedActions Desk=PathContext DeviceHost=HostForwarding Dialling=DirectPaths Dialling=TcpProbe
    Doubt=Isolation ENOUGH=ENOUGH_CONTACTS EVERY=ECHO_INTERVAL Edge=WatchedMember Ended=MembershipEnded
    FAREWELLS=EXTRA_RECIPIENTS Fate=EvictionEffects Finding=Dialability Gone=FormerMembers Happened=EventSpan
    HeardOffers=ReceivedAdvertisements Hearing=LocalHealth Judge=MessageFilter KEEP=REMEMBER_SIZE_FOR
    LAST=ECHOES_AVERAGED LATE=ECHO_TIMEOUT LEAVE_LINGER=LINGER_AFTER_LEAVE LastResort=TcpFallback Led=MeshSample
    Letter=PathMessage Line=ConnectionTarget Links=LocalNetworks Links=RouteSocket Longest=PrefixTable
    MAX_CARD=MAX_PROFILE MAX_PATHS=MAX_ROUTE_BYTES MAX_WAYS=MAX_ROUTE_BYTES MOST=MAX_MEASURED MOST_JOINED=MAX_PER_CHANGE
    MOST_REASONS=MAX_LABEL_VALUES MOST_ROUTES=MAX_PER_CHANGE Measuring=PathMeter MeshPath=AdvertisedRoute
    Neighbours=MemberDirectory Notary=Verifier Offer=Advertisement Offers=Advertisements OwnCarrier=OwnRelay
    OwnOffers=OwnAnnexes OwnStanding=MembershipAlarms Pair=Detour Papers=Certificates Papers=MeshDocuments
    Passports=ForeignMembers Player=SimulatedHost Pool=CertificateStore Question=PendingRequest RAISE=RAISE_INTERVAL
    REPLACED=ONE_AT_A_TIME RealDeeds=RealActions RealTraffic=Traffic Reloading=ConfigUpdater Rule=RoutingRule
    STANDING=ROUTE_ALARMS Seen=DaemonView Settings=CliSettings Shrinking=Shrinker Simulated=InterfaceModel
    SimulatedTraffic=Traffic Site=HostSample Speaker=MemberAdvertisements Standing=CertifiedNode Standing=HostState
    Taken=CandidateRoute Taken=IntakeResult Target=InterfacePlanner Told=RunData Truth=GroundTruth Tunnels=ClientRelays
    Verdicts=MemberStates WANTED=OPEN_FILES WINDOW=BATCH_TIME Watch=FailureDetector Way=AdvertisedRoute Way=PacketPath
    Wish=RoleSetting Words=KeyMessage Wrong=ReportMistake cancelled_at=cancellation_key find_places=find_memberships
    following=admitted_below found=create_mesh heft=bridge_cost hosted=admitted_by in_order=with_sorted_prefixes
    is_paper=is_certificate is_predecessors=is_predecessor_file left_paths=inherited_paths links=link_costs
    may_offer=may_advertise mislead=install offered=advertised offered_prefix=advertised_prefix pack_paths=pack_routes
    pack_ways=pack_routes papers=certificates paths=derive_paths place=x_of places=ipv6_numbers places=memberships
    places=ring_positions prove_writable=check_writable proven=verify_admission read_card=read_profile
    read_offer=read_advertisement said_by=contents_of seal_path=sign_route seal_way=sign_route story=header_comment
    tie=tie_breaker told_plainly=plain_errors trouble=problem_of tunnels=relays_of unpack_paths=unpack_routes
    unpack_ways=unpack_routes wanted=desired_state whole=integer_argument
"""
"""Renamed names within modules, `old=new`."""


@cache
def _present_names() -> dict[str, str]:
    """The present name of each module, by its old one."""
    found = {}
    for folder, words in MODULES.items():
        before = folder.rpartition(".")[0]
        for word in words.split():
            old, _, new = word.partition("=")
            found[f"{before}.{old}"] = f"{folder}.{new or old}"
            if new:
                found[f"{folder}.{old}"] = f"{folder}.{new}"
    return {old: RENAMED_MODULES.get(new, new) for old, new in found.items()} | RENAMED_MODULES


def _new_names(old: str) -> list[str]:
    """Different modules may have used the same name."""
    return [word.removeprefix(f"{old}=") for word in RENAMED.split() if word.startswith(f"{old}=")]


def departed(module: str) -> Callable[[str], object]:
    """The `__getattr__` of a module, for names that have moved."""

    def find(name: str) -> object:
        today = _present_names().get(module, module)
        # Python itself asks for names such as `__path__`. No module must be imported for these.
        for candidate in () if name.startswith("__") else (today, *NAMES.get(today, "").split()):
            found = vars(import_module(candidate))
            for known in (name, *_new_names(name)):
                if known in found:
                    return found[known]
        raise AttributeError(f"module {module!r} has no attribute {name!r}")

    return find


class _Loader(Loader):
    """Returns the present module under its old name. It is the same object, so a change to it is seen everywhere."""

    def create_module(self, spec: ModuleSpec) -> ModuleType | None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        today = import_module(_present_names()[module.__name__])
        vars(today).setdefault("__getattr__", departed(module.__name__))
        sys.modules[module.__name__] = today

    def get_code(self, fullname: str) -> CodeType | None:
        """Needed by `python -m`."""
        spec = find_spec(_present_names()[fullname])
        loader = spec.loader if spec is not None else None
        return loader.get_code(_present_names()[fullname]) if isinstance(loader, SourceFileLoader) else None


class _Finder:
    @staticmethod
    def find_spec(fullname: str, path: object, target: ModuleType | None = None) -> ModuleSpec | None:
        if fullname not in _present_names():
            return None
        spec = find_spec(_present_names()[fullname])
        return ModuleSpec(fullname, _Loader(), origin=spec.origin if spec is not None else None)


def install() -> None:
    """Called once per process."""
    if _Finder not in sys.meta_path:
        sys.meta_path.append(_Finder)
