"""Defines, signs and parses the documents that a mesh replicates: certificates, node records, annexes and removals.

When a node changes its alias:

1. `records.py` writes its record again, with a higher counter and the new profile (`profile.py`).
2. `signing.py` signs the JSON object. From here on the document is stored and forwarded as these exact bytes, so fields
   that a version does not know survive.
3. On each member, `verifier.py` parses the bytes and checks the signature. That proves only form, size and author.
4. `smeg/crdt/document_store.py` accepts the record if the author's certificates (`certificates.py`) are valid.

`docs/internals/formats.md` has test vectors for tokens, and `docs/internals/protocol.md` for addresses.
"""
