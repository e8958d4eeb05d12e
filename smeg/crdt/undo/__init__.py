"""Plans the removal of an admin together with the undo of its changes, for `admin remove --undo` and `recover`.

1. `timeline.py` loads the mesh as it is, and as the journal has it at the time of the theft.
2. `retained_documents.py` lists the admin's documents that stay valid. All others become void.
3. `forecast.py` applies that to a copy of the documents, and finds the replaced versions to publish again.
4. `returning.py` finds who would regain access, and `recovery.py` signs a recovery.

Members do the rest: a node whose certificate is void returns to the one before (`earlier_certificates.py`),
a peer restores its devices (`devices.py`), and an admin evicts the thief's machines that are left (`newcomers.py`).
"""
