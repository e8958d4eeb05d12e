"""Redacts join tokens from error messages, in case a user has passed one as the wrong argument."""

import re

from smeg.errors import Problem

_TOKEN = re.compile(r"(smeg\d+\.)[\w-]+")


def problem_fields(problem: Problem) -> dict[str, str]:
    """A problem as JSON fields, with tokens redacted and unencodable characters replaced."""
    return {"code": problem.code, "message": redacted(problem.message), "hint": redacted(problem.hint)}


def redacted(text: str) -> str:
    return without_token(text).encode(errors="replace").decode()


def without_token(text: str) -> str:
    """Cut off everything that looks like a token after its version prefix."""
    return _TOKEN.sub(r"\1…", text)
