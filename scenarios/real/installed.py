"""Builds the PATH for processes that tests and scenarios start."""

import os
import sys
from pathlib import Path


def path() -> str:
    """This installation's scripts come first. The sbin folders come last, because a user's PATH often lacks them."""
    own = Path(sys.executable).parent
    return f"{own}:{os.environ.get('PATH', os.defpath)}:/usr/local/sbin:/usr/sbin:/sbin"
