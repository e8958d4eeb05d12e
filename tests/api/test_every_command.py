"""The API can do everything that `smeg-cli` can, and scripts can rely on its answers.

A command needs no entry here if an operation has its name."""

from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

import click
import pytest

from smeg.api.app import make_app
from smeg.api.daemon import Daemon
from smeg.cli.main import main
from smeg.cli.sections import subcommands

OTHER_NAMES = {
    "admin add": "add_admin", "admin list": "list_admins", "admin remove": "remove_admin",
    "config check": "check_configuration", "config init": "configuration", "converge": "convergence",
    "device add": "device_add", "device list": "list_devices", "device remove": "delete_device",
    "device disable": "disable_device", "device enable": "enable_device", "device renew": "device_renew",
    "delete-static": "delete_device", "exit off": "use_none", "exit offer": "offer", "exit use": "use",
    "export": "add_device", "get-graph": "graph", "ipv4": "ask_for_ipv4", "query-mesh": "query",
    "root forget": "forget_root", "rules apply": "apply_rules", "rules check": "check_rules",
    "rules confirm": "confirm_rules", "rules diff": "diff_rules", "rules edit": "apply_rules",
    "rules remove": "remove_rules", "rules show": "rules", "rules status": "rules", "rules undo": "undo_rules",
    "watch": "events", "why": "allowed", "name add": "add_name", "name forward": "forward_domain",
    "name remove": "remove_name", "name list": "list_names", "name accept": "accept_domain",
    "name decline": "decline_domain", "web list": "web_list", "web remove": "web_remove", "web off": "web_off",
    "ip": "show", "exit list": "exits", "notify add": "notify_add", "notify list": "notify_list",
    "notify off": "notify_off", "bridge on": "bridge_on", "bridge off": "bridge_off", "bridge list": "bridges",
    "setup show": "setup_show", "setup check": "setup_diff", "setup diff": "setup_diff", "setup apply": "setup_apply",
}  # fmt: skip
"""The id of the operation for each command, where it differs."""
TERMINAL = {
    "nc",
    "up", "service install", "service restart", "service remove", "service allow", "backup", "restore", "root export",
    "root use", "recovery-code", "recover", "completion", "manual", "report", "add", "upgrade", "down",
}  # fmt: skip
"""The commands without an operation. docs/reference/api.md says why."""
CHANGE_NOTHING = {
    "check_configuration",
    "check_guest",
    "check_rules",
    "diff_rules",
    "draft_rules",
    "ping",
    "setup_diff",
}
"""Operations that only show something, although their method is not GET."""
ELSEWHERE = {
    "grant --reach": "the operation grant_reach",
    "revoke --reach": "the operation revoke_reach",
    "status --on": "the operation member_report",
    "status --all": "the operation member_reports",
    "status --tag": "the client asks each member",
    "why --on": "the operation member_allowed",
    "--json": "the API always answers JSON",
    "--format": "the API always answers JSON",
    "--socket": "an option of smeg-api",
    "--timeout": "an option of smeg-api",
    "--token-file": "an option of smeg-api",
    "web list --port": "an option of smeg-api",
    "web off --port": "an option of smeg-api",
    "web remove --port": "an option of smeg-api",
    "connections --on": "the member in the path",
    "setup diff --exit-code": "the answer lists the changes",
    "--output": "the client saves the answer",
    "history --export": "the client saves the answer",
    "evict --with-admitted": "the field `with_guests`",
    "evict --wait": "the client asks again",
    "watch --count": "the client closes the stream",
    "watch --every": "the client decides",
    "--yes": "nobody waits at a terminal",
    "--config": "smeg-api cannot read the private key or the configuration file",
    "--with-private-key": "smeg-api cannot read the private key",
    "history --verify": "this needs no daemon",
    "exit offer --stop": "an operation of its own",
    "inventory --list": "the answer always has this form",
    "notify add --as": "the field `format`",
    "members --wide": "the answer has all fields",
    "ip --ipv4": "the answer has both addresses",
    "ip --ipv6": "the answer has both addresses",
    "routes --offered": "the answer has both",
    "rules show --lost": "the answer has both",
    "export --static": "an operation of its own",
    **dict.fromkeys(("name add --served-by", "name add --port", "name add --check"), "an operation of its own"),
    **dict.fromkeys(("name add --failback", "name add --balance"), "an operation of its own"),
    "invite --no-names": "the token is a field of its own, apart from the command",
    "join-mesh --accept-names": "the operation accept_domain",
    "invite --code": "an operation of its own",
}
"""Options that no operation has, and why."""


def commands(command: click.Command, path: str = "") -> Iterator[tuple[str, click.Command]]:
    if isinstance(command, click.Group):
        for name, inner in subcommands(command).items():
            yield from commands(inner, f"{path} {name}".strip())
    else:
        yield path, command


COMMANDS = dict(commands(main))


@cache
def described_api() -> dict[str, Any]:
    return make_app(Daemon(Path("/nowhere"))).openapi()


def operations() -> dict[str, dict[str, Any]]:
    """The operations by id, each with its method."""
    paths = (found for path, found in described_api()["paths"].items() if path.startswith("/api/v2"))
    return {each["operationId"]: {**each, "method": method} for found in paths for method, each in found.items()}


def schema_of(part: dict[str, Any]) -> dict[str, Any]:
    """The schema of the JSON in a request or a response."""
    reference = part.get("content", {}).get("application/json", {}).get("schema", {}).get("$ref")
    return described_api()["components"]["schemas"][reference.rpartition("/")[2]] if reference else {}


@pytest.mark.parametrize("name", sorted(COMMANDS.keys() - TERMINAL))
def test_every_command_has_an_operation_with_a_field_for_each_option(name: str) -> None:
    operation = operations()[OTHER_NAMES.get(name, name.replace("-", "_"))]
    known = {one["name"] for one in operation.get("parameters", ())}
    known |= schema_of(operation.get("requestBody", {})).get("properties", {}).keys()
    missing = []
    for parameter in COMMANDS[name].params:
        option = max(parameter.opts, key=len)
        if isinstance(parameter, click.Option) and not {option, f"{name} {option}"} & ELSEWHERE.keys():
            # An option that can be repeated is a list with a name in the plural.
            word = option.removeprefix("--").replace("-", "_")
            if not any(field.startswith(word) for field in known):
                missing.append(option)
    assert missing == []


def test_every_operation_that_changes_something_says_whether_it_did() -> None:
    says, changes = set(), set()
    for name, operation in operations().items():
        answer = schema_of(operation["responses"][min(operation["responses"])])
        if "changed" in answer.get("required", ()):
            says.add(name)
        if operation["method"] != "get" and name not in CHANGE_NOTHING:
            changes.add(name)
    assert says == changes


def test_every_list_in_an_answer_is_always_there() -> None:
    optional = []
    for name, schema in described_api()["components"]["schemas"].items():
        if not name.startswith("Old") and not name.endswith("Body"):
            lists = {field for field, each in schema["properties"].items() if "'array'" in repr(each)}
            optional += [f"{name}.{field}" for field in lists - set(schema.get("required", ()))]
    assert optional == []


def test_a_field_is_described_by_its_docstring_also_if_it_is_inherited() -> None:
    member = described_api()["components"]["schemas"]["MemberRow"]["properties"]
    assert member["tags"]["description"] == "The member's ACL tags."
    assert member["relay"]["description"] == "The name of the relay."
