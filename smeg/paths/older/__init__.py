"""The paths to members of older versions, whose packets relays decrypt."""
