"""Implements short invitation codes like `7-amber-fox@203.0.113.7`, which a new node exchanges for a token.

`short_codes.py` formats and parses a code, with the words in `code_words.py`. `code_exchange.py` is the protocol.
"""
