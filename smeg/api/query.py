"""Evaluates JMESPath expressions in a subprocess with CPU and memory limits.

A short expression can exhaust the host's memory: each `[@,@][]` doubles a list, and can be repeated a hundred times.
"""

import resource
import subprocess
import sys
from typing import Any

import orjson

from smeg.client.member_query import search
from smeg.errors import LocalError

TIMEOUT_SECONDS = 5
MAX_MEMORY_BYTES = 1024 * 1024 * 1024
MAX_RESULT_BYTES = 16 * 1024 * 1024


def evaluate(expression: str, members: list[Any]) -> Any:
    """Raises `LocalError` (`bad-query`) for an invalid expression, or one that exceeds the limits."""
    request = orjson.dumps({"expression": expression, "members": members})
    command = [sys.executable, "-P", "-m", "smeg.api.query"]  # -P keeps the working directory off `sys.path`.
    try:
        process = subprocess.run(command, input=request, capture_output=True, timeout=TIMEOUT_SECONDS, check=False)
    except subprocess.TimeoutExpired:
        message = f"the query took longer than {TIMEOUT_SECONDS} s"
        raise LocalError("bad-query", message, "use a simpler expression") from None
    last_error = process.stderr.decode(errors="replace").strip().rpartition("\n")[2]
    if "MemoryError" in last_error or len(process.stdout) > MAX_RESULT_BYTES:
        raise LocalError("bad-query", "the result of the query is too large", "use a simpler expression")
    if process.returncode != 0:
        reason = last_error or f"exit status {process.returncode}"
        raise LocalError("bad-query", f"the query failed: {reason}", "use a simpler expression")
    response = orjson.loads(process.stdout)
    if "error" in response:
        raise LocalError("bad-query", response["error"], response["hint"])
    return response["found"]


def _main() -> None:
    resource.setrlimit(resource.RLIMIT_AS, (MAX_MEMORY_BYTES, MAX_MEMORY_BYTES))
    resource.setrlimit(resource.RLIMIT_CPU, (TIMEOUT_SECONDS, TIMEOUT_SECONDS))
    request = orjson.loads(sys.stdin.buffer.read())
    try:
        response = {"found": search(request["expression"], request["members"])}
    except LocalError as error:
        response = {"error": error.problem.message, "hint": error.problem.hint}
    sys.stdout.buffer.write(orjson.dumps(response, default=str))


if __name__ == "__main__":
    _main()
