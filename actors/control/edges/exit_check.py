"""Answers `exit-check`, which `smeg-cli exit use` repeats until traffic gets through the exit node.

The daemon runs the check, because its callers may lack the privileges or be in another network namespace. Cached state
shows whether an exit node is in use. Then a thread sends DNS queries through it.
`wall` is the Unix time.
"""

from collections.abc import Callable
from threading import BoundedSemaphore, Thread

from actors.control.reports.routes.denied_exits import denials
from actors.control.reports.shared.mesh_view import MeshView
from actors.control.reports.status_cache import StatusCache
from smeg.commands.exits import ExitTest
from smeg.commands.values import ProblemRow, problem_row
from smeg.documents.addresses import node_id
from smeg.documents.keys import NodeKey
from smeg.edges.system.late_imports import late_imports
from smeg.errors import LocalError, Problem
from smeg.model.addressing import ipv4
from smeg.model.host_setup.host_plan import ip_versions_covered_by
from smeg.model.routes.load_balancing import DEFAULT_ROUTE
from smeg.problems.exits import NO_ANSWER
from smeg.util.replacing import replace

MAX_PROBES = 8
"""The limit on concurrent probe threads."""
_Exits = list[tuple[MeshView, NodeKey]]
_NO_EXIT = Problem(NO_ANSWER, "no exit node is reachable", "`smeg-cli status` may show why")
_NOT_TESTED = Problem(
    "exit-ipv6-only",
    "the exit node was not tested, because it carries only IPv6 and answers no DNS queries",
    "run `smeg-cli exit offer` there",
)


class ExitChecker:
    def __init__(self, cache: StatusCache, has_interfaces: bool) -> None:
        self._cache = cache
        self._has_interfaces = has_interfaces
        self._probe_slots = BoundedSemaphore(MAX_PROBES)

    def check(self, wall: int, done: Callable[[ExitTest], None]) -> None:
        """Call `done` with the result, at once or from another thread. `works` is None if no test is possible."""
        notes = self._bypass_notes()

        def finish(test: ExitTest) -> None:
            done({**test, "notes": [*notes, *test["notes"]]})

        self._test(finish)

    def _bypass_notes(self) -> list[ProblemRow]:
        notes = []
        for version in ip_versions_covered_by(self._cache.policy.exit_exceptions.networks):
            message = f"the exceptions cover all of IPv{version}, so it bypasses the exit node and the kill switch"
            notes.append(
                problem_row(Problem("exit-bypassed", message, "if that is not meant, except smaller networks"))
            )
        return notes

    def _test(self, done: Callable[[ExitTest], None]) -> None:
        in_use = [(view, key) for view in self._cache.meshes.values() for key in self._exits_in_use(view)]
        with_ipv4 = [(view, key) for view, key in in_use if ipv4.LABEL in view.facts.annexes.get(key, {})]
        ipv4_exits = [node_id(key) for view, key in with_ipv4 if view.ipv4_clash is None]
        clashes = [view.ipv4_clash for view, _ in with_ipv4 if view.ipv4_clash is not None]
        result = self._result_without_probe(in_use, ipv4_exits)
        if clashes and not ipv4_exits:
            done(_failure(clashes[0].problem))
        elif result is not None:
            done(result)
        elif self._probe_slots.acquire(blocking=False):
            # An IPv6-only exit node answers no DNS queries. If one is in use, an IPv6 probe might go to it.
            versions = (4, 6) if len(ipv4_exits) == len(in_use) else (4,)
            Thread(target=self._probe, args=(versions, ipv4_exits, done), name="exit probe", daemon=True).start()
        else:
            done(_failure(Problem("busy", "too many tests of the exit node are running", "try again in a moment")))

    def _result_without_probe(self, in_use: _Exits, ipv4_exits: list[str]) -> ExitTest | None:
        """The result that follows from the cached state alone. None if a probe has to be sent."""
        if not self._has_interfaces:
            return {"works": None, "problem": None, "notes": []}
        if not in_use:
            return _failure(_NO_EXIT)

        for denial in denials(in_use, self._cache.node, needs_dns=True).values():
            # The probe is a DNS query. With `--local-names`, the exit node is of use all the same.
            message = f"the exit node was not tested, because {denial.message}"
            return {"works": None, "problem": None, "notes": [problem_row(replace(denial, message=message))]}
        if not ipv4_exits:
            return {"works": None, "problem": None, "notes": [problem_row(_NOT_TESTED)]}
        return None

    def _exits_in_use(self, view: MeshView) -> set[NodeKey]:
        """The next hops of the default routes, without stale ones from before the last `exit use`."""
        settings = self._cache.policy.of(view.id, view.name)
        chosen = {route.via for route in view.chosen_routes if route.prefix == DEFAULT_ROUTE}
        return {key for key in chosen if settings.accepts_member_as_exit(key, view.table)}

    def _probe(self, versions: tuple[int, ...], exits: list[str], done: Callable[[ExitTest], None]) -> None:
        try:
            with late_imports():
                from actors.control.edges.exit_probe import ExitProbe
            warning = ExitProbe(versions, exits).run()
            done({"works": True, "problem": None, "notes": [problem_row(warning)] if warning is not None else []})
        except LocalError as error:
            done(_failure(error.problem))
        except OSError as error:
            message = f"the exit node cannot be tested: {error.strerror}"
            done(_failure(Problem("system", message, "see `smeg-cli doctor`")))
        finally:
            self._probe_slots.release()


def _failure(problem: Problem) -> ExitTest:
    return {"works": False, "problem": problem_row(problem), "notes": []}
