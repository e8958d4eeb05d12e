"""Implements invitation codes like `7-amber-fox@203.0.113.7`, which a new node exchanges for a token.

`short_codes.py` formats and parses a code, with the words in `code_words.py`. `code_exchange.py` is the protocol
between `code_client.py` and `code_server.py`, a separate process that drops root (`nobody.py`). An admin behind NAT
makes a long code instead (`code_boxes.py`), whose token `long_code_client.py` fetches from a peer.
"""
