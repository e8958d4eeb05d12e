"""The search path for programs that are started from this installation."""

from __future__ import annotations

import os
import sys
from pathlib import Path


def path() -> str:
    """First comes this installation, and last the folders of root, which users often lack."""
    own = Path(sys.executable).parent
    return f"{own}:{os.environ.get('PATH', os.defpath)}:/usr/local/sbin:/usr/sbin:/sbin"
