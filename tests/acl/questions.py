"""Asks `why` about rules, without a daemon."""

from actors.control.reports.access.connection_check import ConnectionCheck


class OnePair(ConnectionCheck):
    def answer(self, *question):
        (verdict,) = self.answers(*question)
        return verdict


def connection_check(rules, entities, mesh, meshes) -> OnePair:
    return OnePair(rules.signed, rules.access(entities), mesh, meshes)
