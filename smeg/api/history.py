"""Implements the REST operation for the audit log, whose entries get the sentences of `smeg-cli history`."""

from fastapi import APIRouter

from smeg.api.daemon import Daemon
from smeg.api.operations import operation
from smeg.client.history_sentences import sentence
from smeg.commands.admins import HISTORY, HistoryProof, HistoryRequest, HistoryRow
from smeg.commands.declaration import Http

router = APIRouter()


class WordedEntry(HistoryRow):
    sentence: str
    """The entry as `smeg-cli history` shows it on a terminal."""


class WordedHistory(HistoryProof):
    entries: list[WordedEntry]


@operation(router, Http("GET /meshes/{mesh}/history"))
def history(daemon: Daemon, arguments: HistoryRequest) -> WordedHistory:
    """The audit log: the admissions, changes, evictions, new admins and settings of a mesh, each with its time and its
    signer."""
    log = daemon.ask(HISTORY(arguments))
    return {**log, "entries": [{**row, "sentence": sentence(row)} for row in log["entries"]]}
