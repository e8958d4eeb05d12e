"""The documents that nodes sign, and how they are parsed. Parsing checks only form and size:
`smeg/membership/ledger.py` decides whether a document counts.

A document is a signature and a JSON object. It is stored and passed on as the exact bytes that came, so fields that
this version does not know survive. `docs/tokens.md` and `docs/addresses.md` have formats with test vectors.

| File | What is in it |
|---|---|
| `signing.py` | the form that all documents share |
| `certificates.py` | certificates of admins, invitations and nodes; countersignatures |
| `records.py` | the record in which a node describes itself |
| `profile.py`, `presence_reports.py`, `endpoints.py` | fields of a record |
| `annexes.py` | other data that a node publishes |
| `removes.py` | leaves, evictions, and the types of all other documents of admins |
| `admin_documents.py`, `signed_settings.py` | signing those other documents |
| `lineage.py` | the field in which a version of a setting says which others it has seen |
| `verifier.py` | parsing any document and checking its signature, with a cache |
| `tokens.py`, `pasted_tokens.py` | an invitation as a line of text; finding it in pasted text |
| `code_endpoints.py` | where to dial a member whose short code was typed with an address |
| `keys.py`, `exchange_proofs.py` | keys and secrets; the proof that a node holds its X25519 keys |
| `addresses.py` | mesh ids, node ids and overlay addresses |
"""
