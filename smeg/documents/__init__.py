"""The documents that nodes sign, and how they are parsed. Parsing checks only form and size:
`smeg/membership/ledger.py` decides whether a document counts.

A document is a signature and a JSON object. It is stored and passed on as the exact bytes that came, so fields that
this version does not know survive. `docs/tokens.md` and `docs/addresses.md` have formats with test vectors.
"""
