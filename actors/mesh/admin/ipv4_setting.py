"""Signs the mesh-wide IPv4 setting: the mesh's IPv4 network, and whether all members get an address in it."""

from ipaddress import IPv4Network

from actors.mesh.changes import Change
from actors.mesh.command_handlers import handles
from actors.mesh.context import MeshContext
from smeg.commands.shares import SET_IPV4, SetIpv4Request, SignedIpv4Network
from smeg.errors import LocalError
from smeg.model.addressing.ipv4 import NONE, PRIVATE, SETTING, derived_network, parse_mesh_network
from smeg.util.notation import first_few


@handles(SET_IPV4)
def set_ipv4(context: MeshContext, arguments: SetIpv4Request) -> Change[SignedIpv4Network]:
    wanted = arguments.get("range", "")  # Empty keeps the network.
    current = context.facts.settings.ipv4
    try:
        network = parse_mesh_network(wanted) if wanted not in ("", NONE) else current.network
    except ValueError as error:
        hint = f"choose a /16 in {PRIVATE[0]}, such as 10.20.0.0/16"
        raise LocalError("bad-argument", f"this cannot be the network of a mesh: {error}", hint) from error
    for_all = wanted != NONE
    # The setting holds either a network or `NONE`. So `NONE` also returns to the network derived from the mesh id.
    value = str(network) if for_all else NONE
    _check_services_stay(context, network if for_all else derived_network(context.mesh))
    state = context.directory.setting(SETTING)
    # If another admin's concurrent change has lost, even an unchanged value is signed, which resolves the conflict.
    if (current.network, current.for_all) == (network, for_all) and not state.lost:
        return Change(response={"range": value, "changed": False})
    documents = context.setting_signer.sign_change(state, lambda _: value.encode()).documents
    return Change(documents=documents, response={"range": value, "changed": True})


def _check_services_stay(context: MeshContext, network: IPv4Network) -> None:
    """The address of a service is fixed, and has to stay in the mesh's network."""
    services = context.facts.settings.service_addresses.values()
    outside = [each.name for each in services if each.address in context.facts.network and each.address not in network]
    if outside:
        message = f"the mesh cannot move to {network}, because these services have fixed addresses"
        hint = "remove them with `smeg-cli name remove`, change the network, and add them again"
        raise LocalError("bad-argument", f"{message}: {first_few(outside)}", hint)
