"""Asks members read-only questions through this node's daemon, which needs an admin key for all but itself."""

from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor, as_completed
from typing import NamedTuple

from smeg.client.device_peers import DevicePeer
from smeg.commands.declaration import Ask, Call, Fields
from smeg.commands.questions import ASKS_ITSELF, OUTCOME_OF_ERROR, Outcome
from smeg.errors import Problem, RemoteError, SmegError

MAX_OPEN_QUESTIONS = 32


class Answer[R: Fields](NamedTuple):
    """Has a `result` if the member has answered, and otherwise a `problem` in this machine's words."""

    outcome: Outcome
    result: R | None = None
    problem: Problem | None = None

    def require(self) -> R:
        """Raises `RemoteError` unless the member has answered."""
        if self.problem is not None:
            raise RemoteError(self.problem.code, self.problem.message, self.problem.hint)
        assert self.result is not None
        return self.result


def ask_member[R: Fields](ask: Ask, node: str, question: Call[R]) -> Answer[R]:
    """`node` is a name or an id, or empty for this node. Raises `SmegError` if this node cannot ask."""
    try:
        return Answer("answered", DevicePeer(ask, node).ask(question))
    except SmegError as error:
        if error.problem.code == ASKS_ITSELF:
            return Answer("answered", ask(question))
        if error.problem.code not in OUTCOME_OF_ERROR:
            raise
        return Answer(OUTCOME_OF_ERROR[error.problem.code], problem=error.problem)


def ask_each[T](nodes: Iterable[str], ask_one: Callable[[str], T]) -> Iterator[tuple[str, T]]:
    """Yields each node with its result, in the order of arrival."""
    pool = ThreadPoolExecutor(MAX_OPEN_QUESTIONS)
    try:
        node_of = {pool.submit(ask_one, node): node for node in nodes}
        for future in as_completed(node_of):
            yield node_of[future], future.result()
    finally:
        pool.shutdown(wait=False, cancel_futures=True)  # After an error or Ctrl-C, nobody else is asked.
