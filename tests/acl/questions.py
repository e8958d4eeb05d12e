"""Asks `why` about rules, without a daemon."""

from actors.control.reports.access.connection_check import ConnectionCheck


def connection_check(rules, entities, mesh, meshes) -> ConnectionCheck:
    return ConnectionCheck(rules.signed, rules.access(entities), mesh, meshes)
