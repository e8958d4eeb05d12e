"""The answers of `routes`, `exits` and `shares`."""
