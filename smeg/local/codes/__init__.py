"""Short codes like `7-amber-fox@203.0.113.7`, which a newcomer exchanges for a token.

`short_codes.py` writes and reads a code, with the words in `code_words.py`. `code_exchange.py` is the protocol.
"""
