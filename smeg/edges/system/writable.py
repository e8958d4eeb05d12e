"""Checks whether a path is writable. Containers and image-based systems have partly read-only file systems."""

import os
from pathlib import Path


def can_write(path: Path) -> bool:
    """Whether a file can be changed, or created together with its folders."""
    nearest_existing = next(each for each in (path, *path.parents) if each.exists())
    return os.access(nearest_existing, os.W_OK)
