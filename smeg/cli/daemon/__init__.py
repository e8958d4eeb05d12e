"""Implements the commands that manage the local smeg-node: its service, its configuration file and its backups."""
