"""Handles `share` and `unshare`, which make this node a subnet router, and `ipv4`, which turns on IPv4 in its meshes.

They are runtime overrides (`overrides.py`), and refuse to change a subnet that the configuration key `share` lists.
`config.shared` holds the subnets that the commands have added, and `config.shared_in_force` those of both sources.
"""

from smeg.commands.shares import Ipv4Request, ShareRequest, SubnetArguments
from smeg.config.configuration import Config
from smeg.errors import set_in_configuration_error
from smeg.model.routes.local_shares import read_network
from smeg.util.replacing import replace


def share(config: Config, arguments: ShareRequest, wall: int) -> Config:
    if not _is_in_config_file(config, arguments["network"]):
        return replace(config, shared=config.shared.with_share(arguments))
    if config.shared_in_force.with_share(arguments) != config.shared_in_force:
        raise set_in_configuration_error("share", f"how {arguments['network']} is shared")
    return config


def _is_in_config_file(config: Config, network: str) -> bool:
    return read_network(network) in {each.network for each in config.share}


def unshare(config: Config, arguments: SubnetArguments, wall: int) -> Config:
    if _is_in_config_file(config, arguments["network"]):
        raise set_in_configuration_error("share", f"that {arguments['network']} is shared")
    config.shared_in_force.check_is_shared(read_network(arguments["network"]))
    return replace(config, shared=config.shared.without_share(arguments["network"]))


def request_ipv4(config: Config, arguments: Ipv4Request, wall: int) -> Config:
    return replace(config, shared=replace(config.shared, ipv4_for_all=arguments["on"]))
