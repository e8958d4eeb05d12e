"""Opens the configured WireGuard backend. `auto` tries the kernel first, and then userspace.

`auto` never falls back to `dry-run`, because a mesh without traffic must not look like a working one.
"""

from smeg.edges.wireguard.dry_run import DryRunBackend
from smeg.edges.wireguard.kernel import KernelBackend
from smeg.edges.wireguard.userspace import UserspaceBackend
from smeg.errors import LocalError
from smeg.model.tunnels.interface import Backend, InterfaceSpec
from smeg.problems.interfaces import NO_BACKEND

KINDS = ("auto", "kernel", "userspace", "dry-run")

_TRY_NEXT = ("no-backend", "no-permission", "interface-taken")
"""The errors after which `auto` tries the next backend. Others, such as a port in use, would occur there too."""


def open_backend(kind: str, program: str, spec: InterfaceSpec) -> Backend:
    """Open a backend of `kind`, one of `KINDS`. `program` is the executable for the userspace backend.

    Raises `LocalError`: the errors of `Backend.open`, and `bad-backend` for an unknown kind. If `auto` finds no
    backend, the code is `interface-taken` if a foreign interface has this name, `no-permission` if only permissions are
    missing, and otherwise `no-backend` with all reasons.
    """
    match kind:
        case "auto":
            return _first_that_works(program, spec)
        case "kernel":
            backend: Backend = KernelBackend()
        case "userspace":
            backend = UserspaceBackend(program)
        case "dry-run":
            backend = DryRunBackend()
        case _:
            hint = f"choose one of {', '.join(KINDS)}"
            raise LocalError("bad-backend", f"there is no WireGuard backend {kind!r}", hint)
    backend.open(spec)
    return backend


def _first_that_works(program: str, spec: InterfaceSpec) -> Backend:
    errors: list[LocalError] = []
    for kind in ("kernel", "userspace"):
        try:
            return open_backend(kind, program, spec)
        except LocalError as error:
            if error.problem.code not in _TRY_NEXT:
                raise
            errors.append(error)
    if taken := [each.problem for each in errors if each.problem.code == "interface-taken"]:
        raise LocalError("interface-taken", "; ".join(problem.message for problem in taken), taken[0].hint)
    if all(each.problem.code == "no-permission" for each in errors):
        raise errors[0]
    kernel, userspace = (each.problem for each in errors)
    message = f"no WireGuard for {spec.name}. Kernel: {kernel.message}. Userspace: {userspace.message}"
    raise LocalError(NO_BACKEND.code, message, userspace.hint)
