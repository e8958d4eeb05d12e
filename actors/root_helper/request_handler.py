"""Executes the unprivileged daemon's requests in the root helper. Modules that few hosts need are imported lazily."""

import os
import socket
import time
from contextlib import ExitStack, closing
from functools import cache
from typing import NamedTuple

from actors.root_helper import wireguard
from smeg.config.configuration import Config
from smeg.edges.control_socket.control_file import bound_control_socket
from smeg.edges.disk import accepted_names
from smeg.edges.disk.configured_token import read_token_file
from smeg.edges.disk.lock import LOCK_FILE
from smeg.edges.disk.volumes import state_folder
from smeg.edges.privilege_obstacles import refuse_exposed_files
from smeg.edges.system import root_requests as r
from smeg.edges.system.command_sequence import CommandSequence
from smeg.edges.system.config_source import ConfigSource, ConfigText
from smeg.edges.system.daemon_user import USER_NAME, User, belongs_to_daemon
from smeg.edges.system.delayed_cleanup import remove_later
from smeg.edges.system.hook_run import run_hook
from smeg.edges.system.sockets import is_readable
from smeg.edges.system.standard_streams import OutputFiles
from smeg.edges.wireguard.programs import TUN
from smeg.errors import LocalError

_POLL_SECONDS = 0.02


class Caller(NamedTuple):
    """The daemon's side of one call."""

    connection: socket.socket
    until_closed: ExitStack
    """Resources that are released when the daemon closes the call."""
    descriptors: list[int]
    """File descriptors to pass to the daemon with the response."""

    def pass_descriptor(self, descriptor: int) -> None:
        self.until_closed.callback(os.close, descriptor)
        self.descriptors.append(descriptor)

    def wait_for(self, commands: CommandSequence) -> str:
        """Returns the error of the commands, which is empty on success. They are killed if the daemon hangs up."""
        with closing(commands):
            while not commands.poll(time.monotonic()):
                if is_readable(self.connection, _POLL_SECONDS):
                    return "was killed"
        return commands.error


class RequestHandler:
    def __init__(self, source: ConfigSource, config: Config, user: User) -> None:
        self._source = source
        self._user = user
        self._configs = [config]
        """All configurations since the start, the newest last. After a reload the daemon still has to remove its names
        from the former hosts file."""
        self._output = OutputFiles()
        self._cleanup_requested = False

    def handle(self, request: r.Request, caller: Caller) -> object:
        """Returns the response's value. Raises `ValueError` to refuse the request; also `LocalError` and `OSError`."""
        config = self._configs[-1]
        match request:
            case r.ReadConfiguration():
                return self._read_configuration()
            case r.ReadAcceptedNames():
                return self._read_accepted()
            case r.ReadToken():
                return read_token_file(config.token_file)
            case r.BindControlSocket():
                initial = self._configs[0]
                binding = bound_control_socket(initial.control_socket, initial.control_group)
                listener, groups = caller.until_closed.enter_context(binding)
                caller.descriptors.append(listener.fileno())
                return groups
            case r.ReopenLog():
                self._output.reopen()
                caller.descriptors.extend((1, 2))  # Standard output and standard error.
            case r.RemoveLater():  # The mesh interfaces; see `on_daemon_exit`.
                self._cleanup_requested = True
            case r.RunHook(hook, mesh, mesh_name, node_name, interface, addresses):
                hooks = config.hooks.with_variables(mesh, mesh_name, node_name)
                return caller.wait_for(run_hook(hooks, hook, interface, addresses, time.monotonic()))
            case r.WriteHosts():
                from actors.root_helper.names import write_hosts

                return write_hosts(request, self._configs, cache(self._accepted_domains))
            case r.RegisterAtResolved():
                from actors.root_helper.names import register

                return caller.wait_for(register(request, self._configs, cache(self._accepted_domains)))
            case r.HasLegacyIptables() | r.ChangeIptables() | r.EnsurePolicy():  # smegmesh's policy in firewalld.
                from actors.root_helper.firewalls import handle_request

                return handle_request(request, config)
            case r.OpenTun():
                caller.pass_descriptor(os.open(TUN, os.O_RDWR))
            case r.BindWireGuardSocket(interface):
                caller.pass_descriptor(wireguard.bind(interface, self._user))
            case r.ConnectToWireGuard(interface):
                caller.pass_descriptor(wireguard.connect(interface))
            case r.RemoveWireGuardSocket(interface):
                wireguard.remove(interface)
        return None

    def on_daemon_exit(self) -> None:
        """If requested, schedule the removal of the mesh interfaces. A new daemon cancels it by taking the lock."""
        if self._cleanup_requested:
            remove_later(state_folder(self._configs[0].state_dir) / LOCK_FILE)

    def _accepted_domains(self) -> set[str]:
        """The external DNS domains that the host's owner currently accepts, for any mesh."""
        config = self._configs[-1]
        per_mesh = (domain for keys in config.meshes.values() for domain in keys.get("accept_names", ()))
        return {*config.accept_names, *per_mesh, *self._read_accepted()}

    def _read_accepted(self) -> dict[str, str]:
        path = self._source.folder / accepted_names.FILE
        if belongs_to_daemon(path):
            message = f"{path} belongs to the user {USER_NAME}, so root cannot trust it"
            raise LocalError("config-exposed", message, "remove it")
        return accepted_names.read_accepted(path.parent)

    def _read_configuration(self) -> ConfigText:
        config_text = self._source.read()
        config = self._source.parse(config_text)
        refuse_exposed_files(config, config_text.path)
        if config != self._configs[-1]:
            self._configs.append(config)
        return config_text
