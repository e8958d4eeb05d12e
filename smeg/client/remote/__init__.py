"""Installs smegmesh on other machines over ssh: `adding.py` adds a member, and `upgrading.py` upgrades one.

Both choose a build for the machine's CPU architecture (`builds.py`), copy it (`delivery.py`), and run the installer and
`smeg-cli` there as root (`machine.py`). Then they check from here that the member responds (`own_node.py`,
`members.py`). For `add`, `new_machine.py` runs the preflight checks, and `daemon_reports.py` formats the diagnostics.

The daemon only creates the token and lists the members. It has no part in installing, so the keys of a mesh give nobody
root on its members.
"""
