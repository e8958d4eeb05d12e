"""Opens the WireGuard backend that the configuration names. `auto` stands for the first one that works: the kernel's,
or else the userspace one.

`auto` never falls back to `dry-run`, because a mesh without traffic must not look like a working one.
"""

from __future__ import annotations

from smeg.edges.wireguard.dry_run import DryRunBackend
from smeg.edges.wireguard.kernel import KernelBackend
from smeg.edges.wireguard.userspace import UserspaceBackend
from smeg.errors import LocalError
from smeg.model.tunnels.interface import Backend, InterfaceSpec
from smeg.problems.interfaces import NO_BACKEND

KINDS = ("auto", "kernel", "userspace", "dry-run")

_TRY_NEXT = ("no-backend", "no-permission", "interface-taken")
"""After one of these errors, `auto` tries the next backend. Any other error, such as a port in use, would occur there
too."""


def open_backend(kind: str, program: str, spec: InterfaceSpec) -> Backend:
    """Open a backend of `kind`, one of `KINDS`. `program` is the program of the userspace backend.

    Raises `LocalError`: the errors of `Backend.open`, and `bad-backend` for an unknown kind. If `auto` finds no
    backend, the code is `interface-taken` if an interface of this name belongs to another program, `no-permission` if
    only permissions are missing, and otherwise `no-backend` with all reasons.
    """
    match kind:
        case "auto":
            return _first_that_works(program, spec)
        case "kernel":
            return _opened(KernelBackend(), spec)
        case "userspace":
            return _opened(UserspaceBackend(program), spec)
        case "dry-run":
            return _opened(DryRunBackend(), spec)
    raise LocalError("bad-backend", f"there is no WireGuard backend {kind!r}", f"choose one of {', '.join(KINDS)}")


def _opened(backend: Backend, spec: InterfaceSpec) -> Backend:
    backend.open(spec)
    return backend


def _first_that_works(program: str, spec: InterfaceSpec) -> Backend:
    refusals: list[LocalError] = []
    for backend in (KernelBackend(), UserspaceBackend(program)):
        try:
            return _opened(backend, spec)
        except LocalError as error:
            if error.problem.code not in _TRY_NEXT:
                raise
            refusals.append(error)
    taken = [refusal.problem for refusal in refusals if refusal.problem.code == "interface-taken"]
    if taken:
        raise LocalError("interface-taken", "; ".join(problem.message for problem in taken), taken[0].hint)
    if all(refusal.problem.code == "no-permission" for refusal in refusals):
        raise refusals[0]
    kernel, userspace = (refusal.problem for refusal in refusals)
    message = f"no WireGuard for {spec.name}. Kernel: {kernel.message}. Userspace: {userspace.message}"
    raise LocalError(NO_BACKEND.code, message, userspace.hint)
