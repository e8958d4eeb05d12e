"""Declares what this actor receives and sends."""

from typing import final

from msgspec import Struct

from actors.alerts.sender import Job
from actors.runtime.mailbox import Direct
from smeg import messages as m
from smeg.model.alerts.webhook import Attempt


@final
class JobFinished(Struct, frozen=True):
    """The result of a request to a webhook, from the thread that has made it."""

    mesh: str
    job: Job
    attempt: Attempt


type Inbox = (
    m.FactsChanged
    | m.IsolationChanged
    | m.LivenessChanged
    | m.MeshStarted
    | m.MeshStopped
    | m.SleptOrMoved
    | Direct[JobFinished]
    | Direct[m.Request]
    | Direct[m.Tick]
)
type Outbox = m.Reply
