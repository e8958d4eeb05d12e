"""Renders the topology graph as text: DOT for Graphviz, or Mermaid for Markdown pages.

Text that members control, such as their names, is escaped, so that it cannot alter the graph. The shape shows the role.
Both words and colours show the state. The colours are from the Okabe-Ito palette, which is safe for colour-blind users.
"""

from collections.abc import Mapping

from smeg.client.graph.topology import EdgeKind, Graph, Node, NodeKind

MAX_LABEL = 100

_GREEN = "#009E73"
_ORANGE = "#E69F00"
_RED = "#D55E00"
_GREY = "#999999"
_BLUE = "#0072B2"
_SKY = "#56B4E9"
_COLOUR_BY_STATE: Mapping[str, str] = {
    "alive": _GREEN, "daemon-down": _ORANGE, "pruned": _RED, "quarantined": _GREY, "unknown": _GREY,
    "online": _GREEN,
}  # fmt: skip
"""A quarantined node has joined with an overused token."""
_COLOUR_BY_KIND: Mapping[NodeKind, str] = {NodeKind.MESH: _BLUE, NodeKind.REMOTE_MESH: _SKY}
_SHAPES: Mapping[NodeKind, tuple[str, str, str]] = {
    NodeKind.MESH: ("doublecircle", "(((", ")))"),
    NodeKind.REMOTE_MESH: ("circle", "((", "))"),
    NodeKind.PEER: ("box", "[", "]"),
    NodeKind.CLIENT: ("ellipse", "([", "])"),
    NodeKind.DEVICE: ("hexagon", "(", ")"),
    NodeKind.PREFIX: ("note", "[/", "/]"),
    NodeKind.SERVICE: ("component", "{{", "}}"),
}
"""The name of the shape in DOT, and its opening and closing brackets in Mermaid."""
_EDGE_STYLES: Mapping[EdgeKind, tuple[str, str]] = {
    EdgeKind.MEMBER: ("dir=none", "---"),
    EdgeKind.RELAYED: ('style=dashed, tooltip="carried by"', "-.->"),
    EdgeKind.BRIDGE: ("penwidth=2", "==>"),
    EdgeKind.ADVERTISES: ("style=dotted", "-.->"),
}
"""The attributes in DOT, and the arrow in Mermaid."""


def to_dot(graph: Graph) -> str:
    lines = ["digraph meshes {", '  node [fontname="sans-serif", style=solid];',
             '  edge [fontname="sans-serif", fontsize=10];']  # fmt: skip
    ids = _node_ids(graph)
    for key, node in graph.nodes.items():
        style = f", style={_dot_style(node)}" if _dot_style(node) else ""
        label = "\\n".join(_escape_dot(line) for line in _label_lines(node))
        shape, _, _ = _SHAPES[node.kind]
        lines.append(f'  {ids[key]} [label="{label}", shape={shape}, color="{_colour(node)}"{style}];')
    for edge in graph.edges.values():
        label = f', label="{_escape_dot(edge.label)}"' if edge.label else ""
        attributes, _ = _EDGE_STYLES[edge.kind]
        lines.append(f"  {ids[edge.start]} -> {ids[edge.end]} [{attributes}{label}];")
    return "\n".join([*lines, "}", ""])


def to_mermaid(graph: Graph) -> str:
    lines = ["flowchart LR"]
    ids = _node_ids(graph)
    ids_by_colour: dict[str, list[str]] = {}
    for key, node in graph.nodes.items():
        _, before, after = _SHAPES[node.kind]
        label = "<br/>".join(_escape_mermaid(line) for line in _label_lines(node))
        lines.append(f'  {ids[key]}{before}"{label}"{after}')
        ids_by_colour.setdefault(_colour(node), []).append(ids[key])
    for edge in graph.edges.values():
        label = f'|"{_escape_mermaid(edge.label)}"|' if edge.label else ""
        _, arrow = _EDGE_STYLES[edge.kind]
        lines.append(f"  {ids[edge.start]} {arrow}{label} {ids[edge.end]}")
    for number, (colour, coloured_ids) in enumerate(ids_by_colour.items()):
        lines.append(f"  classDef c{number} stroke:{colour},stroke-width:2px")
        lines.append(f"  class {','.join(coloured_ids)} c{number}")
    return "\n".join([*lines, ""])


def _node_ids(graph: Graph) -> dict[str, str]:
    """Generated identifiers for the nodes. The keys are not used, because they contain untrusted text."""
    return {key: f"n{number}" for number, key in enumerate(graph.nodes)}


def _label_lines(node: Node) -> list[str]:
    """The lines of text in a node: its name, then its marks (such as `leader`) and its state."""
    state = "offline" if node.state == "pruned" else node.state
    details = list(node.marks)
    if state not in ("", "alive", "online"):
        details.append(state)

    lines = [node.label]
    if details:
        lines.append(f"({', '.join(details)})")
    return lines


def _colour(node: Node) -> str:
    return _COLOUR_BY_STATE.get(node.state, _COLOUR_BY_KIND.get(node.kind, _GREY))


def _dot_style(node: Node) -> str:
    if node.state in ("pruned", "quarantined", "offline", "disabled") or node.kind is NodeKind.REMOTE_MESH:
        return "dashed"
    return "bold" if "self" in node.marks else ""


def _printable(text: str) -> str:
    line = "".join(character if character.isprintable() else "\ufffd" for character in text)
    return line if len(line) <= MAX_LABEL else f"{line[: MAX_LABEL - 1]}…"


def _escape_dot(text: str) -> str:
    return _printable(text).replace("\\", "\\\\").replace('"', '\\"')


def _escape_mermaid(text: str) -> str:
    """Replace every character that is special in Mermaid or HTML by its entity code."""
    escaped = ""
    for character in _printable(text):
        is_plain = character.isalnum() or character in " .,:/-_()"
        escaped += character if is_plain else f"#{ord(character)};"
    return escaped
