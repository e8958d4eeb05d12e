"""Builds smegmesh into one relocatable folder, packages that folder, and installs it. The daemon uses none of this.

`make release` runs `release.py`, which takes these steps for each CPU architecture:

1. `runtime.py` collects Python, the Python packages and wireguard-go, in the versions that `locking.py` has pinned.
   `licences.py` adds their licences. The build tools come from `tools.py`.
2. smegmesh is installed into a copy of that runtime, and `folder.py` adds the launchers, installer and manifest.
3. `packages.py` packs the folder as a tar file, a .deb and an .rpm, and `signing.py` signs them.

`from-source.sh` builds the same kind of folder around the machine's own Python, for `make install` and `make deb`.
Where that is missing, `fetch_python.py` gets the locked one. `install.sh` installs a folder of either kind.
"""
