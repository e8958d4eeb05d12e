"""Tests the journal, and the undo of an admin's changes."""
