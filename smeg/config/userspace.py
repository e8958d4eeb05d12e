"""Refuses the settings that contradict userspace networking, or that need it."""

from dataclasses import fields
from typing import TYPE_CHECKING

from smeg.errors import LocalError

if TYPE_CHECKING:  # `smeg-cli ping` does not need the YAML parser.
    from smeg.config.configuration import Config
    from smeg.documents.endpoints import Endpoint

_USERSPACE_KEYS = "socksPort", "socksUsers"
_KERNEL_KEYS = (
    "wireguardProgram", "forwarding", "packetFilter", "dnsResolved", "deviceDns", "publicDns", "containerDns",
    "weight", "exitProbe",
)  # fmt: skip


def needs_kernel(feature: str) -> LocalError:
    message = f"{feature} needs a kernel interface, and this node uses userspace networking"
    return LocalError("needs-kernel", message, "use a member that runs as root; see `smeg-cli manual userspace`")


def is_own_proxy(config: Config, proxy: Endpoint) -> bool:
    is_local = proxy.host in ("127.0.0.1", "localhost")
    return config.backend == "netstack" and is_local and proxy.port == config.socks_port


def unused_keys(config: Config) -> tuple[str, ...]:
    """The keys that have no effect with this backend."""
    return _KERNEL_KEYS if config.backend == "netstack" else _USERSPACE_KEYS


def ineffective_keys(config: Config) -> list[str]:
    """A warning for each key that differs from its default, and has no effect with this backend."""
    from smeg.config.keys import KEYS

    names = unused_keys(config)
    mode = "with" if config.backend == "netstack" else "without"
    defaults = {each.name: each.default for each in fields(config)}
    changed = (key for key in KEYS if key.name in names and getattr(config, key.field) != defaults[key.field])
    return [f"{key.name}: has no effect {mode} userspace networking" for key in changed]


def check_userspace(config: Config) -> None:
    """Raises `LocalError`."""
    if config.backend != "netstack":
        if config.publish or config.local_forward:
            message = "`publish` and `localForward` work only with userspace networking"
            raise LocalError("bad-configuration", message, "remove them, or run `smeg-cli up --userspace`")
        return

    if config.proxy is not None and is_own_proxy(config, config.proxy.endpoint):
        message = f"the proxy {config.proxy.endpoint} is this node's own"
        raise LocalError("bad-configuration", message, "name the proxy of your network, or none")

    routes = config.routes
    if routes.behind or routes.shares:
        raise needs_kernel("a subnet router or an exit node")
    if routes.uses_exit:
        raise needs_kernel("using an exit node")
    if routes.is_bridge:
        raise needs_kernel("a bridge")
    _check_ports(config)


def _check_ports(config: Config) -> None:
    listening = [config.socks_port, *(each.local_port for each in config.local_forward)]
    exposed = [each.local_port for each in config.publish if each.local_port in listening]
    if exposed:
        message = f"port {exposed[0]} is the proxy or a forward, so publishing it would let others act as this node"
        raise LocalError("bad-configuration", message, "remove it from `publish`")

    _check_unique(listening, keys="socksPort and localForward")
    _check_unique([each.port for each in config.publish], keys="publish")


def _check_unique(ports: list[int], keys: str) -> None:
    for port in ports:
        if ports.count(port) > 1:
            raise LocalError("bad-configuration", f"port {port} occurs twice in {keys}", "choose another port")
