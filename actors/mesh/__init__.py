"""Acts for this node in one mesh: joins, invites, evicts and leaves, and signs the documents for that.

- Owns: this node's record and annexes in the mesh, its role and relay, its devices, and its admin key, if any.
- Read first: `changes.py`, whose route every change takes, then `core.py`.

An admin runs `smeg-cli evict laptop`:

1. `core.py` gets the request. `admin/evicting.py` finds the member (`directory.py`), and signs the eviction with this
   node's admin key (`authority.py`).
2. The handler returns a `Change`. `changes.py` writes it to disk, publishes it, and then replies to the user.
3. The Membership actor treats the eviction like any other node's document, and gossips it to all members.

Background tasks, such as certificate renewal, are subclasses of `Behaviour`, and `behaviours.py` lists them. The
subpackages hold the work of an `admin/`, this node's role (`connectivity/`), its keys and certificate (`identity/`),
and its `devices/`.
"""
