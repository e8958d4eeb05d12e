"""The launcher of `smeg-node` and `smeg-cli` in tests: it gives them seeded entropy instead of the kernel's.

`tests/helpers/seeds.py` puts this folder on `PYTHONPATH`. So Python runs this file first, whoever starts the program,
and the product needs no switch that weakens its keys. Keys that C libraries draw for one session stay random.
"""

import os
import sys

PROGRAMS = ("smeg-node", "smeg-cli")
CALLERS = 6
"""So many functions on the stack tell one use of entropy from another."""


def identity_of_this_start(seed: str, starts_file: str) -> str:
    """A text that is the same when the test is repeated, and differs for each host, command and restart."""
    # Of a path only the end counts, because temporary folders have another name in each run.
    command = [os.path.basename(sys.orig_argv[1]), *("/".join(word.split("/")[-2:]) for word in sys.orig_argv[2:])]
    line = ascii((seed, os.uname().nodename, command))
    with open(starts_file, "a+") as starts:
        print(line, file=starts, flush=True)
        starts.seek(0)
        return f"{line} {starts.read().splitlines().count(line)}"


def seed_entropy(identity: str) -> None:
    from hashlib import shake_256
    from itertools import count, islice
    from traceback import walk_stack

    counters = {}

    def urandom(size: int) -> bytes:
        # Each use has its own sequence, so the order in which threads ask changes no key.
        use = tuple(frame.f_code.co_qualname for frame, _ in islice(walk_stack(None), CALLERS))
        number = next(counters.setdefault(use, count()))
        return shake_256(ascii((identity, use, number)).encode()).digest(size)

    os.urandom = urandom


if "TEST_SEED" in os.environ and len(sys.orig_argv) > 1 and os.path.basename(sys.orig_argv[1]) in PROGRAMS:
    seed_entropy(identity_of_this_start(os.environ["TEST_SEED"], os.environ["TEST_STARTS_FILE"]))
