"""The steps that work on other machines, over ssh: `adding.py` makes a member, and `upgrading.py` upgrades one.

Both choose a build of smegmesh for the machine's processor (`builds.py`), and run the installer and `smeg-cli` there
as root (`machine.py`). Then they check from this side that the member answers (`own_node.py`, `members.py`).
`newcomer.py` is the part of `add` that needs no mesh, and `daemon_reports.py` passes on what a new member reports.

The daemon only makes the token and lists the members. It has no part in installing, so the keys of a mesh give nobody
root on its members.
"""
