"""Runs `smeg-cli --json doctor` for each line of its input, and prints an empty line after the command's output.

Importing takes most of the command's processor time. So this program imports once, and forks for each run.
"""

import os
import sys

import smeg.cli.diagnostics.doctor  # noqa: F401
from smeg.cli.main import main

if __name__ == "__main__":
    for _ in sys.stdin:
        if os.fork() == 0:
            main(["--json", "doctor"], prog_name="smeg-cli")
        os.wait()
        print(flush=True)
