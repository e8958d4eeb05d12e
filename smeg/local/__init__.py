"""This node's own part in a mesh: what it signs, as a member and as an admin.

An admin runs `smeg-cli evict laptop`:

1. `core.py` gets the request. `admin/evicting.py` finds the member (`directory.py`), and signs the eviction with this
   node's admin key (`authority.py`).
2. It describes the result as a `Change`. `changes.py` has that written to disk, then published, then answered.
3. The Membership actor treats the eviction like any other node's document, and gossip takes it to all members.

Everything here changes in this one way, so read `changes.py` first. Work that needs no command, such as renewing
certificates, is a `Behaviour`: `behaviours.py` lists them, and each can be read alone.

The core is at the top of this folder. Below it are `admin/`, `devices/`, `own/` for what this node decides about
itself, and `codes/`.
"""
