"""Implements the troubleshooting commands, such as `doctor`, `ping`, `why` and `report`."""
