"""Defines the entry point of `smeg-cli` and its table of commands. Only the module of the invoked command is imported.

Each command is a click function. Most send a request from `smeg/commands/` with `CliSettings.ask`, and print the
response with `CliSettings.show`. Mesh and node names are sent as typed, and the daemon resolves them.
"""

import click

from smeg import __version__
from smeg.cli.lazy_group import CommandEntry, LazyGroup
from smeg.cli.program import Program, shared_options

COMMANDS = {
    "Get started": (
        CommandEntry("up", "setup.up", "Start smeg-node, create or join a mesh, and test it."),
        CommandEntry("down", "setup.down", "Disconnect this machine from its meshes until `up`."),
        CommandEntry("status", "monitoring.status", "Show whether smeg-node and its meshes are healthy."),
        CommandEntry("add", "over_ssh.add", "Install smegmesh on other machines over ssh, and add them to the mesh."),
        CommandEntry("invite", "membership.invite", "Create a token or short code for another machine to join."),
        CommandEntry("device", "network.devices", "Add, change or remove phones and computers with the WireGuard app."),
        CommandEntry("web", "access.web", "Print a link that opens the web UI on any member or device."),
    ),
    "Machines": (
        CommandEntry(
            "members", "monitoring.members", "List the members of MESH: online or offline, direct or relayed."
        ),
        CommandEntry("ip", "monitoring.details", "Print the IP address of this machine, or of NAME."),
        CommandEntry("show", "monitoring.details", "Show the details of a member, a device or a DNS record."),
        CommandEntry("rename", "membership.profile", "Rename this machine in all its meshes."),
        CommandEntry("evict", "membership.evict", "Remove NODE from MESH permanently, on all members."),
        CommandEntry("forget", "membership.evict", "Remove offline members, without banning them."),
    ),
    "Networks": (
        CommandEntry("share", "network.subnets", "Be a subnet router for NETWORK, such as 192.168.1.0/24."),
        CommandEntry("unshare", "network.subnets", "Stop sharing NETWORK."),
        CommandEntry("shares", "network.share_list", "List shared subnets, and who serves each service."),
        CommandEntry("exit", "network.exits", "Use another member as an exit node, or be one for others."),
        CommandEntry("bridge", "network.bridges", "Route IPv6 between meshes that this machine is in."),
        CommandEntry("name", "network.dns_records", "Manage DNS records and split DNS."),
        CommandEntry("ipv4", "network.ipv4", "Turn IPv4 addresses on or off for all members."),
    ),
    "Access rules (ACL)": (
        CommandEntry("rules", "access.rules", "Manage the access rules (ACL) of a mesh."),
        CommandEntry("setup", "access.setup_file", "Keep the rules, services and DNS records in one file."),
        CommandEntry("connections", "access.connections", "List who has connected to a machine, and who was denied."),
        CommandEntry("grant", "access.permissions", "Give a member tags or permissions, or set when its access ends."),
        CommandEntry("revoke", "access.permissions", "Revoke tags or permissions of a member."),
    ),
    "People": (
        CommandEntry("owners", "access.people", "List people with their machines, invitations, expiry and reach."),
        CommandEntry("extend-owner", "access.people", "Extend the temporary access of a person's machines."),
        CommandEntry("evict-owner", "membership.evict", "Evict a person's machines, and cancel their tokens."),
    ),
    "Troubleshooting": (
        CommandEntry("doctor", "diagnostics.doctor", "Check this host for problems that affect a mesh."),
        CommandEntry("ping", "diagnostics.ping", "Ping a machine, and show whether the path is direct or relayed."),
        CommandEntry("why", "diagnostics.paths", "Explain how packets reach a name or an address, or why they do not."),
        CommandEntry("routes", "diagnostics.routes", "List the routes that members advertise, and which are used."),
        CommandEntry("report", "diagnostics.bug_report", "Collect diagnostics for a bug report in FILE."),
    ),
    "Monitoring": (
        CommandEntry("notify", "monitoring.alerts", "Get an alert when a machine goes offline, and when it is back."),
        CommandEntry("watch", "monitoring.watch", "Show events as they happen, until you press Ctrl-C."),
        CommandEntry("metrics", "monitoring.status", "Print the metrics of smeg-node in Prometheus format."),
        CommandEntry("targets", "monitoring.inventories", "Print the members of MESH as targets for Prometheus."),
        CommandEntry("inventory", "monitoring.inventories", "Print the members of MESH as an inventory for Ansible."),
    ),
    "Admins": (
        CommandEntry("list-tokens", "membership.tokens", "List the join tokens of MESH that are still valid."),
        CommandEntry("cancel-token", "membership.tokens", "Cancel a join token, by its ID from `list-tokens`."),
        CommandEntry("history", "access.history", "Show the audit log: joins, evictions and changes by admins."),
        CommandEntry("admin", "access.admins", "List, add or remove admins, who can invite and evict."),
        CommandEntry(
            "recovery-code", "access.code_handover", "Show the recovery code of MESH once, and delete it here."
        ),
        CommandEntry("recover", "access.recover", "Replace the lost or stolen admin NODE, with the recovery code."),
        CommandEntry("root", "access.root_key", "Move the root key, which appoints admins, to a safe place."),
    ),
    "Meshes": (
        CommandEntry("list-meshes", "membership.meshes", "List the meshes that this node is in."),
        CommandEntry("new-mesh", "setup.new_mesh", "Create a mesh with this node as its first member."),
        CommandEntry("join-mesh", "membership.join", "Join a mesh with a short code, or the token in FILE."),
        CommandEntry("leave-mesh", "membership.meshes", "Leave MESH and remove its interface from this node."),
    ),
    "Configuration and backup": (
        CommandEntry("service", "daemon.service", "Start, restart or stop the daemon, smeg-node."),
        CommandEntry("config", "daemon.config", "Create or check the configuration file of smeg-node."),
        CommandEntry("reload", "daemon.config", "Apply a changed configuration without dropping tunnels."),
        CommandEntry("upgrade", "over_ssh.upgrade", "Upgrade other members to this machine's version, over ssh."),
        CommandEntry(
            "backup", "daemon.backups", "Save the keys, meshes and settings of this node in an encrypted file."
        ),
        CommandEntry("restore", "daemon.backups", "Restore the keys, meshes and settings from a backup."),
    ),
    "Shell": (
        CommandEntry("manual", "manual", "Show the manual, or a PAGE of the documentation, such as dns."),
        CommandEntry("completion", "completion", "Print a script for tab completion in SHELL."),
    ),
    "Rarely needed": (
        CommandEntry("put-alias", "membership.profile", "Give this node a second name in MESH."),
        CommandEntry("put-description", "membership.profile", "Describe this node in one line for other members."),
        CommandEntry("set-service", "membership.profile", "Announce a port of this node in a DNS-SD record."),
        CommandEntry("delete-service", "membership.profile", "Withdraw a DNS-SD record of this node."),
        CommandEntry("get-graph", "monitoring.graphs", "Draw the meshes, their members, routes and DNS-SD records."),
        CommandEntry("query-mesh", "monitoring.query", "Query the members with a JMESPath expression."),
        CommandEntry("nc", "setup.userspace", "Connect standard input and output to a TCP port."),
        CommandEntry("plan", "diagnostics.routes", "Show the WireGuard interface of MESH, and pending changes."),
        CommandEntry("converge", "diagnostics.converge", "Check whether other members have this node's changes."),
        CommandEntry("rotate-key", "membership.rotate_key", "Replace this node's WireGuard key in MESH."),
        CommandEntry("export", "network.export", "Export the interface of this node as a file for wg-quick."),
        CommandEntry("delete-static", "network.export", "Remove a device that `export --static` has added."),
        CommandEntry("accept-loss", "membership.meshes", "Continue without the data that a damaged database has lost."),
    ),
}

COMMON_COMMANDS = {
    "up [CODE]": "Connect this machine; create or join a mesh if needed.",
    "down": "Disconnect this machine until `up`.",
    "status": "Show the state of this machine, and its problems.",
    "members": "List the machines and their state; `owners` lists people.",
    "show NAME": "Show a machine's details; `ip [NAME]` prints its address.",
    "ping NAME": "Test the connection to a machine.",
    "why NAME": "Explain the path to NAME, or what blocks it.",
    "doctor": "Check this machine's firewall, DNS, MTU and more.",
    "web": "Print a link to the web UI.",
    "notify add URL": "Get an alert when a machine goes offline.",
    "rename NAME": "Rename this machine.",
    "device add NAME": "Add a phone, Mac or Windows PC (on an admin or a peer).",
    "share NETWORK": "Be a subnet router (non-admins need `grant --prefix`).",
    "exit offer": "Be an exit node (non-admins need `grant --exit`).",
    "exit use [NAME]": "Use a machine that ran `exit offer`, until `exit off`.",
}
ADMIN_COMMANDS = {
    "add HOST": "Install smegmesh on HOST over ssh, and add it.",
    "invite [--code]": "Create a join token or code; `--lasts 7d` is temporary.",
    "evict NAME": "Remove a machine for good; `cancel-token` cancels a token.",
    "name add NAME": "Add a DNS record, or a service with failover.",
    "grant NAME": "Allow `--prefix NETWORK` or `--exit`, or add a `--tag TAG`.",
    "rules edit": "Edit the access rules (ACL): who may reach which ports.",
}
"""`--help` lists only these and `COMMON_COMMANDS`, so that it fits an 80x24 terminal."""
_HELP_FOOTER = "`COMMAND --help` lists options, such as --json. `--help-all` lists all commands.\n"


class SmegCli(LazyGroup, Program):
    table = COMMANDS

    def format_help(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        self.format_usage(ctx, formatter)
        with formatter.indentation():
            formatter.write_dl(list(COMMON_COMMANDS.items()))
        formatter.write_heading("Only on an admin's machine (`status` names an admin)")
        with formatter.indentation():
            formatter.write_dl(list(ADMIN_COMMANDS.items()))
        formatter.write(_HELP_FOOTER)

    def full_help(self, ctx: click.Context) -> str:
        formatter = ctx.make_formatter()
        super().format_help(ctx, formatter)
        return formatter.getvalue()


def _show_full_help(context: click.Context, parameter: click.Parameter, is_given: bool) -> None:
    if is_given and not context.resilient_parsing:
        assert isinstance(context.command, SmegCli)
        click.echo(context.command.full_help(context), nl=False)
        context.exit()


@click.group(cls=SmegCli, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(__version__, prog_name="smeg-cli")
@click.option("--help-all", is_flag=True, is_eager=True, expose_value=False, callback=_show_full_help,
              help="List all commands and exit.")  # fmt: skip
@shared_options
def main() -> None:
    """Create, join and inspect WireGuard meshes, through smeg-node on this machine.

    Give a MESH or NODE by its name, its id, or a unique prefix of its id. Leave MESH out if there is only one.

    Exit status: 0 success, 1 failure, 2 wrong usage, 3 a problem was found (for example by status or doctor).
    """


if __name__ == "__main__":
    main()
