"""Keeps tokens that were given by mistake out of error messages."""

from __future__ import annotations

import re
from dataclasses import asdict

from smeg.errors import Problem

_TOKEN = re.compile(r"(smeg\d+\.)[\w-]+")


def problem_fields(problem: Problem) -> dict[str, str]:
    """A problem as fields for JSON, without any token that was given by mistake."""
    return {name: without_token(text).encode(errors="replace").decode() for name, text in asdict(problem).items()}


def without_token(text: str) -> str:
    """Shorten everything that looks like a token."""
    return _TOKEN.sub(r"\1…", text)
