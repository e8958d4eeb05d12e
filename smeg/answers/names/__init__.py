"""The answer of `name list`, and the DNS names that other answers show."""
