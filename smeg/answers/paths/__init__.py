"""Describes the path to each member and why it fails, and answers `plan`."""
