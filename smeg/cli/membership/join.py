"""Implements `smeg-cli join-mesh`, which joins a mesh with a token, or with a join code that stands for one.

A token is read from a file, standard input or the terminal. As an argument it causes a warning. Only the
daemon verifies it. An error may quote the argument, but `program.py` redacts tokens from every message that it prints.
"""

import os
import re
import select
import sys
import termios
import time
import tty
from collections.abc import Collection
from contextlib import ExitStack

import click

from smeg.cli.membership.invited_domains import accept_invited_domains, accept_names_option, report_invited_domains
from smeg.cli.membership.mesh_name_conflict import handle_mesh_name_conflict
from smeg.cli.membership.meshes import show_new_membership
from smeg.cli.membership.token_cache import caching_token_on_failure, join_request_for, remove_cached_token
from smeg.cli.output import local_time
from smeg.cli.parameters import FileOrText
from smeg.cli.program import UNHEALTHY, report, report_with_hint, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.codes.short_codes import Code, is_code, parse_code
from smeg.client.granting import hint_with_admins, name_for_command
from smeg.client.joining import MAX_TOKEN
from smeg.client.rules_wait import await_missing_nftables
from smeg.client.taken_name import taken_name_notes
from smeg.commands.declaration import Ask
from smeg.commands.meshes import JOIN_MESH, OtherExpiry, OtherTags
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.config.foreign_files import detect_foreign_file
from smeg.documents.pasted_tokens import extract_token, token_length
from smeg.documents.tokens import read_token
from smeg.errors import LocalError
from smeg.model.settings.owners import NAMED, ordinary_tags, owner_of
from smeg.problems.clock_check import TOLERATED_SKEW_SECONDS, clock_correction_hint, skew_text
from smeg.util.text_decoding import decode

MAX_INPUT_BYTES = 4 * MAX_TOKEN
"""Leaves room for a token in UTF-16 with other text around it."""
NEXT_LINE_TIMEOUT = 2.0
"""Seconds to wait for the next line of pasted text."""
LEFTOVER_TIMEOUT = 0.1
"""Seconds without input after which the pasted text is complete."""
_LOOKS_LIKE_TOKEN = re.compile(r"smeg\d+\..*|[A-Za-z0-9_=-]{100,}", re.DOTALL)
_CONTAINS_TOKEN = re.compile(r"smeg\d+\.")
_CONTROL_D = b"\x04"  # Ends the input.
_CONTROL_U = b"\x15"  # Discards the input so far.


@click.command("join-mesh")
@click.argument("file", type=FileOrText(), required=False)
@accept_names_option
@with_settings
def join_mesh(settings: CliSettings, file: str | None, domains: tuple[str, ...] = ()) -> int:
    """Join a mesh with a short code, or the token in FILE.

    If FILE is -, the token is read from standard input. Without FILE, the command asks you to paste the token, and does
    not show it. A short code from `smeg-cli invite --code` takes the place of FILE.

    The exit status is 3 if this machine has joined, but cannot load the mesh's access rules or accept a domain.
    """
    invitation = read_invitation(file)
    request = join_request_for(settings.ask, invitation)
    with caching_token_on_failure(invitation, request):
        handle_mesh_name_conflict(settings, request["token"])
        membership = settings.ask(JOIN_MESH(request))
    remove_cached_token(invitation)
    invited, has_new_domain = accept_invited_domains(settings.ask, membership["mesh"]["id"], domains)
    membership["changed"] |= has_new_domain
    settings.show({**membership, **invited}, lambda _: show_new_membership(settings, membership))
    report_invited_domains(membership["mesh"]["name"], invited)
    for note in taken_name_notes(settings.ask, membership["mesh"]["id"]):
        report_with_hint("note", note)
    if problem := await_missing_nftables(settings.ask, membership["mesh"]["id"]):
        report("problem", problem.message)
        report("hint", problem.hint)
    if "other_tags" in membership:
        report_other_tags(membership["mesh"]["name"], membership["other_tags"], settings.ask)
    if "other_expiry" in membership:
        report_other_expiry(membership["mesh"]["name"], membership["other_expiry"], settings.ask)
    if not membership.get("already"):  # No peer checks the token of an existing member, so it may really have expired.
        report_clock_skew(request["token"])
    return UNHEALTHY if problem or invited.get("refused_names") else 0


def read_invitation(source: str | None) -> str | Code:
    """Parse `source` if it is a short code. Otherwise read a token from it, as `_read_token` describes."""
    if source is not None and is_code(source):
        is_file_name = "@" not in source and os.path.exists(source)
        if not is_file_name:
            return parse_code(source)
    return _read_token(source)


def report_other_tags(mesh: str, tags: OtherTags | None, ask: Ask) -> None:
    """Warn if this node was a member already, and its tags differ from those in the token."""
    if tags is None:
        return
    token_tags = _tags_text(tags["token"])
    member_tags = _tags_text(tags["member"])
    report("warning", f"the token has {token_tags}, but this machine is a member already and still has {member_tags}")

    missing = set(tags["token"]) - set(tags["member"])
    surplus = set(tags["member"]) - set(tags["token"])
    changes = {"grant": _tag_options(missing), "revoke": _tag_options(surplus)}
    if "--owner" in changes["grant"]:  # A new owner replaces the former one.
        changes["revoke"] = _tag_options(ordinary_tags(surplus))
    name = name_for_command(ask, mesh, tags["node"])
    commands = [f"`smeg-cli {verb} {mesh} {name} {' '.join(words)}`" for verb, words in changes.items() if words]
    if commands:
        report("hint", hint_with_admins(ask, mesh, f"an admin can change them: {' and '.join(commands)}"))


def _tag_options(tags: Collection[str]) -> list[str]:
    """The options of `grant` and `revoke` for these tags. `--tag` refuses those that encode an owner."""
    words = [word for tag in sorted(ordinary_tags(tags)) for word in ("--tag", tag)]
    if owner := owner_of(tags):
        words += "--owner", owner.name if owner.id.startswith(NAMED) else owner.id
    return words


def _tags_text(tags: list[str]) -> str:
    ordinary = ordinary_tags(tags)
    text = f"the tags {', '.join(ordinary)}" if ordinary else "no tags"
    owner = owner_of(tags)
    return f"the owner {owner.name} and {text}" if owner else text


def report_other_expiry(mesh: str, expiry: OtherExpiry | None, ask: Ask) -> None:
    """Warn if this node was a member already, and its expiry differs from that in the token."""
    if expiry is None:
        return
    state = f"still ends on {local_time(expiry['member'])}" if expiry["member"] else "stays permanent"
    report("warning", f"an invitation does not extend or shorten a membership, so this machine's access {state}")
    lasts = f"'{local_time(expiry['token'])}'" if expiry["token"] else "never"
    command = f"smeg-cli grant {mesh} {expiry['node'][:SHORT_ID_LENGTH]} --lasts {lasts}"
    report("hint", hint_with_admins(ask, mesh, f"an admin can change that: `{command}`"))


def report_clock_skew(token: str) -> None:
    """Warn if, by this host's clock, a token that a peer has just accepted is outside its validity period."""
    try:
        invite = read_token(token).invite
    except LocalError:
        # The daemon has accepted the token, so it does not matter that smeg-cli cannot parse it.
        return
    now = int(time.time())
    if not invite.serial - TOLERATED_SKEW_SECONDS <= now <= invite.deadline + TOLERATED_SKEW_SECONDS:
        ahead = now - invite.serial  # The serial number is the time of issue, and most tokens are used at once.
        report("note", f"this host's clock is about {skew_text(ahead)}")
        report("hint", clock_correction_hint(ahead))


def _read_token(source: str | None) -> str:
    """The token in the file `source` (`-` for standard input), without surrounding text. With None, prompt for it.

    Raises `LocalError` (`token-unreadable`), or `UsageError` if there is no terminal.
    """
    if source is None:
        if not sys.stdin.isatty():
            raise click.UsageError("no token: give the file that contains it, or - for standard input")
        data = _prompt()
    elif source == "-":
        data = sys.stdin.buffer.read(MAX_INPUT_BYTES + 1)
    else:
        data = _read_file(source)
    text = decode(data)
    _reject_other_formats("the input", text)
    token = extract_token(text)
    if not token:
        hint = "give the text that `smeg-cli invite` printed"
        raise LocalError("token-unreadable", "the input contains no token", hint)
    hint = "give only the text that `smeg-cli invite` printed"
    if len(token) > MAX_TOKEN:
        raise LocalError("token-unreadable", "the input is too long to be a token", hint)
    if not (token.isascii() and token.isprintable()):
        raise LocalError("token-unreadable", "the input contains characters that are not valid in a token", hint)
    return token


def _reject_other_formats(subject: str, text: str) -> None:
    """Raise `LocalError` if `text` is a known file or key of other software."""
    if _CONTAINS_TOKEN.search(text):
        return
    if found := detect_foreign_file(text):
        _, kind = found
        raise LocalError("token-unreadable", f"{subject} is {kind.what}, not a token of smegmesh", kind.advice)


def _prompt() -> bytes:
    """Read pasted text, possibly of several lines, from the terminal without echo. None of it is left for the shell."""
    try:
        terminal = os.open("/dev/tty", os.O_RDWR | os.O_NOCTTY)
    except OSError:
        terminal = os.dup(sys.stdin.fileno())
    with ExitStack() as cleanup:
        cleanup.callback(os.close, terminal)
        saved = termios.tcgetattr(terminal)
        attributes = termios.tcgetattr(terminal)
        # In canonical mode, the terminal would truncate a long token to 4095 characters.
        attributes[tty.LFLAG] &= ~(termios.ECHO | termios.ICANON)
        termios.tcsetattr(terminal, termios.TCSADRAIN, attributes)
        cleanup.callback(termios.tcsetattr, terminal, termios.TCSAFLUSH, saved)  # Also discards unread input.
        click.echo("Token: ", nl=False, err=True)
        cleanup.callback(click.echo, err=True)
        data = _read_pasted(terminal)
        _discard_leftover_input(terminal)
    return data


def _read_pasted(terminal: int) -> bytes:
    """Read until the token is complete, or no further line follows."""
    data = b""
    while len(data) <= MAX_INPUT_BYTES:
        between_lines = data.endswith((b"\n", b"\r"))
        timeout = NEXT_LINE_TIMEOUT if between_lines else None
        if not _wait_for_input(terminal, timeout):
            break
        chunk = os.read(terminal, 4096)
        _discarded, _, data = (data + chunk).rpartition(_CONTROL_U)
        empty_line = not data.strip() and data.endswith((b"\n", b"\r"))
        if not chunk or _CONTROL_D in chunk or empty_line or _is_complete(data):
            break
    return data.replace(_CONTROL_D, b"")


def _discard_leftover_input(terminal: int) -> None:
    for _ in range(MAX_INPUT_BYTES // 4096):
        if not _wait_for_input(terminal, LEFTOVER_TIMEOUT) or not os.read(terminal, 4096):
            break


def _wait_for_input(terminal: int, timeout: float | None) -> bool:
    readable, _, _ = select.select([terminal], [], [], timeout)
    return bool(readable)


def _is_complete(data: bytes) -> bool:
    token = extract_token(decode(data))
    length = token_length(token)
    return length is not None and len(token) >= length


def _read_file(source: str) -> bytes:
    if _LOOKS_LIKE_TOKEN.fullmatch(source.strip()) and not os.path.lexists(source):
        report("warning", "the token may stay in your shell's history, and other users can see a command's arguments")
        report("hint", "for a token with several uses, give a file, or - for standard input")
        return os.fsencode(source)
    try:
        with open(source, "rb") as file:
            return file.read(MAX_INPUT_BYTES + 1)
    except FileNotFoundError:
        _reject_other_formats("the argument", source)
        message = f"{source!r} is neither a short code nor a file that contains a token"
        hint = "type the code as `smeg-cli invite --code` printed it, such as 7-amber-fox@203.0.113.7, or name the file"
        if re.fullmatch(r"wg\d+", source):
            hint = "`smeg-cli up` takes no interface name; `smeg-cli manual from-wireguard` explains how to migrate"
        raise LocalError("token-unreadable", message, hint) from None
    except (OSError, ValueError) as error:
        reason = error.strerror if isinstance(error, OSError) else "not a file name"
        message = f"cannot read a token from {source}: {reason}"
        hint = "give the file that contains it, or - for standard input"
        raise LocalError("token-unreadable", message, hint) from None
