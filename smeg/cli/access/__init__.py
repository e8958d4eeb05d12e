"""Implements the commands for access control: ACL rules, permissions, admins, the audit log and web UI sessions."""
