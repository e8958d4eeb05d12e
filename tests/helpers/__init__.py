"""The helpers that tests in several folders use, and the plugins for pytest."""
