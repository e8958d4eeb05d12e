"""Lets programs import modules and names from the places that they had in release 1.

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
        swallowed=recursive_routes wg_quick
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

NAMES = {
    "scenarios.script.values": "smeg.notation",
    "actors.daemon": "actors.config_file actors.program",
    "actors.device": "actors.device_throttle actors.interface",
    "actors.gossip": "actors.counted_gossip actors.held_messages actors.own_addresses",
    "actors.node": "actors.mesh_supervision",
    "smeg.answers.dashboard": "smeg.answers.problems",
    "smeg.api.models": "smeg.api.bodies smeg.api.notations",
    "smeg.cli.program": "smeg.cli.asking",
    "smeg.device.relays": "smeg.device.hops",
    "smeg.documents.records": "smeg.documents.removes",
    "smeg.documents.rulings": "smeg.documents.removes",
    "smeg.membership.core": "smeg.membership.introductions smeg.membership.rumours",
    "smeg.liveness.core": "smeg.liveness.detection",
    "smeg.liveness.failure_detector": "smeg.liveness.beat",
    "smeg.local.core": "smeg.local.contacts smeg.local.parting smeg.local.progress smeg.local.publishing",
}
"""Modules from which some names have moved, and the modules where these names are now."""

RENAMED = """
    Accusing=Accusations Circle=Recipients Doubt=Isolation Edge=WatchedMember Hearing=OwnLine Verdicts=MemberStates
    Watch=FailureDetector
    Company=Neighbours Deed=Act Deeds=SimulatedActions HeardOffers=ReceivedAdvertisements MAX_WAYS=MAX_PATHS
    Fate=EvictionEffects find_fate=effects_of_evicting following=admitted_below hosted=admitted_by
    Finding=Dialability places=memberships
    FAREWELLS=EXTRA_RECIPIENTS LEAVE_LINGER=LINGER_AFTER_LEAVE MAX_PRESENTED=MAX_INTRODUCTION_ITEMS
    said_by=contents_of unite=deduplicate proven=verify_admission trouble=problem_of
    papers=certificates Papers=Certificates is_paper=is_certificate
    Notary=Verifier Offer=Advertisement Offers=Advertisements OffersChanged=AdvertisementsChanged
    OwnCarrier=OwnRelay OwnOffers=OwnAdvertisements Passports=ForeignMembers Pool=CertificateStore
    RealDeeds=RealActions RealTraffic=Traffic SimulatedTraffic=Traffic Way=MeshPath
    check_offer=check_advertisement may_offer=may_advertise
    offered=advertised offered_prefix=advertised_prefix offers=advertisements pack_ways=pack_paths
    read_offer=read_advertisement seal_way=seal_path unpack_ways=unpack_paths
"""
"""Renamed names within modules, `old=new`."""


@cache
def _places() -> dict[str, str]:
    """The present name of each module, by its old one."""
    found = {}
    for folder, words in MODULES.items():
        before = folder.rpartition(".")[0]
        for word in words.split():
            old, _, new = word.partition("=")
            found[f"{before}.{old}"] = f"{folder}.{new or old}"
            if new:
                found[f"{folder}.{old}"] = f"{folder}.{new}"
    return found


@cache
def _names() -> dict[str, str]:
    return dict(word.split("=") for word in RENAMED.split())


def departed(module: str) -> Callable[[str], object]:
    """The `__getattr__` of a module, for names that have moved."""

    def find(name: str) -> object:
        today = _places().get(module, module)
        # Python itself asks for names such as `__path__`. No module must be imported for these.
        for place in () if name.startswith("__") else (today, *NAMES.get(today, "").split()):
            found = vars(import_module(place))
            for known in (name, _names().get(name)):
                if known in found:
                    return found[known]
        raise AttributeError(f"module {module!r} has no attribute {name!r}")

    return find


class _Loader(Loader):
    """Returns the present module under its old name. It is the same object, so a change to it is seen everywhere."""

    def create_module(self, spec: ModuleSpec) -> ModuleType | None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        today = import_module(_places()[module.__name__])
        vars(today).setdefault("__getattr__", departed(module.__name__))
        sys.modules[module.__name__] = today

    def get_code(self, fullname: str) -> CodeType | None:
        """Needed by `python -m`."""
        spec = find_spec(_places()[fullname])
        loader = spec.loader if spec is not None else None
        return loader.get_code(_places()[fullname]) if isinstance(loader, SourceFileLoader) else None


class _Finder:
    @staticmethod
    def find_spec(fullname: str, path: object, target: ModuleType | None = None) -> ModuleSpec | None:
        if fullname.partition(".")[0] not in ("smeg", "scenarios") or fullname not in _places():
            return None
        spec = find_spec(_places()[fullname])
        return ModuleSpec(fullname, _Loader(), origin=spec.origin if spec is not None else None)


def install() -> None:
    """Called once per process."""
    if _Finder not in sys.meta_path:
        sys.meta_path.append(_Finder)
