"""The event stream of the daemon, and the log of changes that users make."""
