"""Reads hand-written YAML (the configuration, access rules, scenarios), and collects every error with its line number.

Subclasses define the keys. Every scalar is read as a string, ignoring the implicit types of YAML 1.1: to a user `060`
is sixty, and `no` may be a name. Each value's validator (`check`) converts the string.
"""

from collections.abc import Callable

from yaml.nodes import MappingNode, Node, ScalarNode

from smeg.config.foreign_files import detect_foreign_file
from smeg.config.yaml_diagnostics import normalise_whitespace
from smeg.config.yaml_nodes import ONE_KEY_PER_LINE, compose, explain_non_mapping, last_line, line_of, scalar, shown_key

DID_YOU_MEAN = "did you mean"
Entries = dict[str, tuple[int, Node]]
"""The keys of a mapping, each with its line and its value."""


class YamlReader:
    def __init__(self, text: str) -> None:
        self.mistakes: list[tuple[int, str]] = []
        self._text = text
        self._last_line = last_line(text)

    def add_mistake(self, line: int, path: str, mistake: str, expected: str) -> None:
        """Record an error. `expected` may also be a question that begins with `DID_YOU_MEAN`. `path` is the dotted path
        of the key, or empty if `mistake` already names the location."""
        instead = expected if expected.startswith(DID_YOU_MEAN) else f"expected {expected}"
        location = f"{path}: " if path else ""
        existing_line = min(line, self._last_line)  # PyYAML may point behind the final line break.
        self.mistakes.append((existing_line, f"{location}{mistake}; {instead}"))

    def _root(self, max_length: int, syntax: str) -> MappingNode | None:
        """The top-level mapping, or None if the file is empty or invalid. A syntax error says "expected `syntax`"."""
        node = compose(
            self._text, max_length, lambda line, mistake, hint: self.add_mistake(line, "", mistake, hint or syntax)
        )
        match node:
            case MappingNode():
                return node
            case None | ScalarNode(value=""):
                return None
        self._report_non_mapping(node, "", f"a mapping: {ONE_KEY_PER_LINE}")
        return None

    def _report_non_mapping(self, node: Node, path: str, expected: str) -> None:
        line, mistake, instead = explain_non_mapping(self._text, node, expected, "" if path else "the file ")
        self.add_mistake(line, path, mistake, instead)

    def _entries(self, node: Node, path: str, expected: str) -> Entries:
        """The entries of a mapping. Records an error for each duplicate or non-scalar key."""
        found: Entries = {}
        if not isinstance(node, MappingNode):
            self._report_non_mapping(node, path, expected)
            return found
        for name, value in node.value:
            line = line_of(name)
            if not isinstance(name, ScalarNode):
                self.add_mistake(line, path, "has a key that is not text", ONE_KEY_PER_LINE)
            elif name.value in found:
                mistake = f"is set twice; the first is on line {found[name.value][0]}"
                self.add_mistake(line, shown_key(name.value), mistake, "each key once")
            else:
                found[name.value] = line, value
        return found

    def _value[T](self, node: Node, path: str, expected: str, check: Callable[[str | None], T]) -> list[T]:
        """A list with the validated value of a scalar, which may be None. After recording an error, an empty list."""
        try:
            return [check(scalar(node))]
        except ValueError as error:
            self.add_mistake(line_of(node), path, str(error), expected)
            return []


def read_with_diagnostics[Reader: YamlReader](text: str, read: Callable[[str], Reader]) -> Reader:
    """Read the text. If it has errors, read it again with normalised whitespace, because users cannot see a no-break
    space. If it still has errors and is a file of another VPN, replace them by one error that says so."""
    reader = read(text)
    if reader.mistakes:
        normalised = normalise_whitespace(text)
        if normalised != text:
            reader = read(normalised)

    foreign = detect_foreign_file(text) if reader.mistakes else None
    if foreign:
        line, kind = foreign
        reader.mistakes[:] = [(line, f"this looks like {kind.what}; {kind.advice}")]
    return reader
