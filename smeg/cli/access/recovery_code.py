"""Asks for a mesh's recovery code, which is its root key. It is never an argument or an environment variable, which
other processes could see."""

import io
import select
import sys
import time
from base64 import b64encode
from contextlib import suppress

import click

from smeg.cli.program import report
from smeg.cli.secret_terminal import hidden_input, is_in_foreground, read_answer
from smeg.documents.recovery_codes import CODE_CHARACTERS, read_code, significant_characters
from smeg.errors import LocalError
from smeg.util.text_decoding import decode

ANSWER_SECONDS = 300.0
MAX_ATTEMPTS = 3
PIPE_SECONDS = 15.0
"""How long to wait for a pipe. A program that does not expect the question may leave one open, and never write."""
_MAX_INPUT_BYTES = 4096


def ask_for_code() -> str:
    """The root key in base64. Raises `LocalError`: `no-root-key` if no code is given, or `wrong-root`."""
    seed = _prompt() if sys.stdin.isatty() else _seed_in(_read_standard_input())
    return b64encode(seed).decode()


def _no_code_error() -> LocalError:
    message = "the root key is not on this node, and no recovery code was given"
    hint = "type the code at a terminal, or give it on standard input; or first run `smeg-cli root use FILE`"
    return LocalError("no-root-key", message, hint)


def _seed_in(text: str) -> bytes:
    if not significant_characters(text):
        raise _no_code_error()
    return read_code(text)


def _prompt() -> bytes:
    if not sys.stderr.isatty() or not is_in_foreground():
        raise _no_code_error()  # Nobody would see the question.
    with hidden_input():
        for _ in range(MAX_ATTEMPTS - 1):
            try:
                return _seed_in(ask_hidden("Recovery code:"))
            except LocalError as error:
                if error.problem.code != "wrong-root":
                    raise
                report("error", error.problem.message)
        return _seed_in(ask_hidden("Recovery code:"))


def ask_hidden(question: str) -> str:
    """The answer, or an empty text if there is none in time. Call it within `hidden_input`."""
    click.echo(f"{question} ", nl=False, err=True)
    try:
        return read_answer(ANSWER_SECONDS) or ""
    finally:
        click.echo(err=True)


def _read_standard_input() -> str:
    """Read until a line completes the code, or the input ends, or `PIPE_SECONDS` are over."""
    stream = sys.stdin.buffer
    assert isinstance(stream, io.BufferedIOBase)
    deadline = time.monotonic() + PIPE_SECONDS
    data = b""
    while len(data) < _MAX_INPUT_BYTES and _await_input(deadline):
        chunk = stream.read1(_MAX_INPUT_BYTES)
        data += chunk
        is_complete = data.endswith(b"\n") and len(significant_characters(decode(data))) >= CODE_CHARACTERS
        if not chunk or is_complete:
            break
    return decode(data)


def _await_input(deadline: float) -> bool:
    with suppress(io.UnsupportedOperation):  # A stream in memory has no descriptor, and never blocks.
        readable, _, _ = select.select([sys.stdin], [], [], max(0, deadline - time.monotonic()))
        return bool(readable)
    return True
