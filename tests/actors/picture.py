"""Draws who sends and who receives the main messages, from the actors' mailboxes."""

from collections.abc import Iterator

from actors.runtime.address import ActorKind
from actors.runtime.wiring import MESH_ACTORS
from smeg import messages as m
from tests.actors.mailboxes import CHANNELS, MAILBOXES, ROOT

FILE = ROOT / "docs/pictures/actors.svg"
MAIN_MESSAGES = {
    "Commands": (m.Request, m.SaveOwn, m.Publish, m.Reply),
    "Gossip": (m.SendMember, m.Received, m.HeartbeatsReceived),
    "Members": (m.MeshStarted, m.MembersChanged, m.FactsChanged, m.LivenessChanged),
    "Tunnels": (m.InterfaceReady, m.TunnelsPolled, m.PathsChanged, m.EndpointsRead),
    "Routes": (m.AdvertisementsChecked, m.RoutesChanged, m.AdvertisementsChanged),
    "Access rules": (m.FilterWanted, m.FilterLoaded, m.TunnelsAllowed),
}
COLUMNS = sorted(ActorKind, key=lambda kind: kind not in MESH_ACTORS)
LEFT, TOP, STEP_X, STEP_Y = 270, 100, 24, 22
STYLE = """\
svg { --back: #fff; --text: #1f2933; --blue: #1d5fa8; --panel: #edf4fc; --grey: #616e7c; --grid: #d9dee4 }
@media (prefers-color-scheme: dark) {
  svg { --back: #161b22; --text: #e6edf3; --blue: #79b8ff; --panel: #172a42; --grey: #9aa5b1; --grid: #333c47 }
}
text { fill: var(--text) }
.subject { font-weight: bold }
.back { fill: var(--back) }
.panel { fill: var(--panel) }
.column { stroke: var(--grid) }
.bus { stroke: var(--grey); stroke-width: 1.5 }
.sender { fill: var(--blue) }
.receiver { fill: var(--back); stroke: var(--text); stroke-width: 1.5 }"""


def _x(kind: ActorKind) -> int:
    return LEFT + STEP_X * COLUMNS.index(kind)


def _sender(x: int, y: int) -> str:
    return f'<rect class="sender" x="{x - 7}" y="{y - 7}" width="14" height="14"/>'


def _receiver(x: int, y: int) -> str:
    return f'<circle class="receiver" cx="{x}" cy="{y}" r="4.5"/>'


def _bus(message: type, y: int) -> Iterator[str]:
    topics = CHANNELS if message is m.Received else {message}
    senders = [_x(kind) for kind in COLUMNS if MAILBOXES[kind].published & topics]
    receivers = [_x(kind) for kind in COLUMNS if MAILBOXES[kind].subscribed & topics]
    yield f'<text x="{LEFT - 20}" y="{y + 4}" text-anchor="end">{message.__name__}</text>'
    yield f'<path class="bus" d="M{min(senders + receivers)} {y}H{max(senders + receivers)}"/>'
    yield from (_sender(x, y) for x in senders)
    yield from (_receiver(x, y) for x in receivers)


def _buses() -> tuple[list[str], int]:
    """The shapes of all rows, and where they end."""
    shapes, y = [], TOP + STEP_Y
    for subject, messages in MAIN_MESSAGES.items():
        shapes.append(f'<text class="subject" x="10" y="{y + 4}">{subject}</text>')
        for message in messages:
            shapes += _bus(message, y)
            y += STEP_Y
        y += STEP_Y // 2
    return shapes, y - STEP_Y


def _columns(bottom: int) -> Iterator[str]:
    left, width = LEFT - STEP_X // 2, STEP_X * len(MESH_ACTORS)
    yield f'<rect class="panel" x="{left}" y="{TOP}" width="{width}" height="{bottom - TOP + 30}"/>'
    yield f'<text x="{left + width // 2}" y="{bottom + 20}" text-anchor="middle">for each mesh</text>'
    for kind in COLUMNS:
        yield f'<path class="column" d="M{_x(kind)} {TOP}V{bottom}"/>'
        yield f'<text transform="translate({_x(kind) + 2} {TOP - 6}) rotate(-55)">{kind.value}</text>'


def current_picture() -> str:
    buses, bottom = _buses()
    width, height = LEFT + STEP_X * len(COLUMNS) + 40, bottom + 40
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}"',
        '     role="img" font-family="sans-serif" font-size="13">',
        "<title>The actors of smeg-node and their main messages</title>",
        f"<style>\n{STYLE}\n</style>",
        f'<rect class="back" width="{width}" height="{height}"/>',
        f'{_sender(20, 50)}<text x="34" y="54">sends</text>',
        f'{_receiver(20, 72)}<text x="34" y="76">receives</text>',
        *_columns(bottom),
        *buses,
        "</svg>\n",
    ]
    return "\n".join(lines)
