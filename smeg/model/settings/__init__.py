"""The settings that admins sign for a whole mesh, and which version counts when several admins have signed some.

Two admins change the rules at once. `setting_versions.py` reads both versions, and `merged_state.py` decides between
them. `settings_in_force.py` says what the versions that count mean.
"""
