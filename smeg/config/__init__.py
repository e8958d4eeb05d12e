"""The configuration file: its keys, how it is read, and which changes take effect at once."""
