"""Runs small programs that use a state folder."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]
MEMORY = "/dev/shm" if os.path.isdir("/dev/shm") else None
"""The folder for tests that write very often, because an fsync costs nothing there."""
NO_FSYNC = """
import ctypes, errno, platform

def break_fsync():
    "From here on the kernel answers EIO to every fsync and fdatasync of this process (seccomp, for good)."
    numbers = {"x86_64": (74, 75), "aarch64": (82, 83)}[platform.machine()]

    class Instruction(ctypes.Structure):
        _fields_ = [("code", ctypes.c_ushort), ("jt", ctypes.c_ubyte), ("jf", ctypes.c_ubyte), ("k", ctypes.c_uint)]

    class Program(ctypes.Structure):
        _fields_ = [("length", ctypes.c_ushort), ("filter", ctypes.POINTER(Instruction))]

    code = [(0x20, 0, 0, 0), (0x15, 1, 0, numbers[0]), (0x15, 0, 1, numbers[1]),
            (0x06, 0, 0, 0x00050000 | errno.EIO), (0x06, 0, 0, 0x7FFF0000)]
    filters = (Instruction * len(code))(*(Instruction(*line) for line in code))
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    prctl.argtypes = [ctypes.c_int] + [ctypes.c_ulong] * 4
    program = Program(len(code), filters)
    if prctl(38, 1, 0, 0, 0) or prctl(22, 2, ctypes.addressof(program), 0, 0):
        print("no seccomp")
        raise SystemExit(0)
"""


def run(script: str, *arguments: str) -> str:
    """The output of a Python script, which must succeed."""
    command = [sys.executable, "-c", script, *arguments]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=30, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()
