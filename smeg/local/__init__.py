"""This node's own part in a mesh: what it signs, as a member and as an admin.

Read `saving` first. It is the one way in which anything here changes: a command or a timer makes a `Change`, which is
saved, published and answered. After that, each behaviour can be read alone.
"""
