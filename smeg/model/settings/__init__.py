"""Reads the mesh-wide settings that admins sign, and merges concurrent versions.

When two admins change the access rules concurrently, `setting_versions.py` reads the version vectors of both versions,
and `merged_state.py` picks the winner. `settings_in_force.py` parses it. `setting_kinds.py` lists all settings.
"""
