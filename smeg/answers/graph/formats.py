"""Writes a graph as text: in DOT for Graphviz, or in Mermaid for Markdown pages.

Text that members chose, such as their names, is quoted, so that it cannot change the graph. The shape shows the role.
Words and colours show the state, so that nothing depends on colour alone. The colours are those of Okabe and Ito, which
colour-blind people can tell apart.
"""

from __future__ import annotations

from collections.abc import Mapping

from smeg.answers.graph.topology import EdgeKind, Graph, Node, NodeKind

MAX_LABEL = 100
"""Characters of a label that are shown."""

_GREEN, _ORANGE, _RED, _GREY, _BLUE, _SKY = "#009E73", "#E69F00", "#D55E00", "#999999", "#0072B2", "#56B4E9"
_BY_STATE: Mapping[str, str] = {
    "alive": _GREEN, "daemon-down": _ORANGE, "pruned": _RED, "quarantined": _GREY, "unknown": _GREY,
    "online": _GREEN,
}  # fmt: skip
_BY_KIND: Mapping[NodeKind, str] = {
    NodeKind.MESH: _BLUE,
    NodeKind.DISTANT: _SKY,
    NodeKind.PEER: _GREY,
    NodeKind.CLIENT: _GREY,
    NodeKind.DEVICE: _GREY,
    NodeKind.BEHIND: _GREY,
    NodeKind.SERVICE: _GREY,
}
_DOT_SHAPES: Mapping[NodeKind, str] = {
    NodeKind.MESH: "doublecircle",
    NodeKind.DISTANT: "circle",
    NodeKind.PEER: "box",
    NodeKind.CLIENT: "ellipse",
    NodeKind.DEVICE: "hexagon",
    NodeKind.BEHIND: "note",
    NodeKind.SERVICE: "component",
}
_DOT_LINES: Mapping[EdgeKind, str] = {
    EdgeKind.MEMBER: "dir=none",
    EdgeKind.RELAYED: 'style=dashed, tooltip="carried by"',
    EdgeKind.BRIDGE: "penwidth=2",
    EdgeKind.ADVERTISEMENTS: "style=dotted",
}
_MERMAID_SHAPES: Mapping[NodeKind, tuple[str, str]] = {
    NodeKind.MESH: ("(((", ")))"),
    NodeKind.DISTANT: ("((", "))"),
    NodeKind.PEER: ("[", "]"),
    NodeKind.CLIENT: ("([", "])"),
    NodeKind.DEVICE: ("(", ")"),
    NodeKind.BEHIND: ("[/", "/]"),
    NodeKind.SERVICE: ("{{", "}}"),
}
_MERMAID_LINES: Mapping[EdgeKind, str] = {
    EdgeKind.MEMBER: "---",
    EdgeKind.RELAYED: "-.->",
    EdgeKind.BRIDGE: "==>",
    EdgeKind.ADVERTISEMENTS: "-.->",
}


def dot(graph: Graph) -> str:
    """The graph in the DOT language, which graphviz.org documents."""
    lines = ["digraph meshes {", '  node [fontname="sans-serif", style=solid];',
             '  edge [fontname="sans-serif", fontsize=10];']  # fmt: skip
    names = _names(graph)
    for key, node in graph.nodes.items():
        style = f", style={_dot_style(node)}" if _dot_style(node) else ""
        label = "\\n".join(_dot_text(line) for line in _lines(node))
        attributes = f'shape={_DOT_SHAPES[node.kind]}, color="{_colour(node)}"{style}'
        lines.append(f'  {names[key]} [label="{label}", {attributes}];')
    for edge in graph.edges.values():
        label = f', label="{_dot_text(edge.label)}"' if edge.label else ""
        lines.append(f"  {names[edge.start]} -> {names[edge.end]} [{_DOT_LINES[edge.kind]}{label}];")
    return "\n".join([*lines, "}", ""])


def mermaid(graph: Graph) -> str:
    """The graph as a flowchart of mermaid.js.org."""
    lines, names, classes = ["flowchart LR"], _names(graph), dict[str, list[str]]()
    for key, node in graph.nodes.items():
        before, after = _MERMAID_SHAPES[node.kind]
        label = "<br/>".join(_mermaid_text(line) for line in _lines(node))
        lines.append(f'  {names[key]}{before}"{label}"{after}')
        classes.setdefault(_colour(node), []).append(names[key])
    for edge in graph.edges.values():
        label = f'|"{_mermaid_text(edge.label)}"|' if edge.label else ""
        lines.append(f"  {names[edge.start]} {_MERMAID_LINES[edge.kind]}{label} {names[edge.end]}")
    for number, (colour, members) in enumerate(classes.items()):
        lines.append(f"  classDef c{number} stroke:{colour},stroke-width:2px")
        lines.append(f"  class {','.join(members)} c{number}")
    return "\n".join([*lines, ""])


def _names(graph: Graph) -> dict[str, str]:
    """Short names for the nodes. The keys are not used, because they contain text that others chose."""
    return {key: f"n{number}" for number, key in enumerate(graph.nodes)}


def _lines(node: Node) -> list[str]:
    """The lines of text in a node: its name, then its marks and its state."""
    state = "offline" if node.state == "pruned" else node.state
    details = [*node.marks, *([state] if state not in ("", "alive", "online") else [])]
    return [node.label, *([f"({', '.join(details)})"] if details else [])]


def _colour(node: Node) -> str:
    return _BY_STATE.get(node.state, _BY_KIND[node.kind])


def _dot_style(node: Node) -> str:
    if node.state in ("pruned", "quarantined", "offline", "disabled") or node.kind is NodeKind.DISTANT:
        return "dashed"
    return "bold" if "self" in node.marks else ""


def _printable(text: str) -> str:
    """The text as one line of printable characters, shortened if it is too long."""
    line = "".join(character if character.isprintable() else "\ufffd" for character in text)
    return line if len(line) <= MAX_LABEL else f"{line[: MAX_LABEL - 1]}…"


def _dot_text(text: str) -> str:
    return _printable(text).replace("\\", "\\\\").replace('"', '\\"')


def _mermaid_text(text: str) -> str:
    """The text with Mermaid's own codes for all characters that have a meaning in Mermaid or HTML."""
    plain = " .,:/-_()"
    return "".join(each if each.isalnum() or each in plain else f"#{ord(each)};" for each in _printable(text))
