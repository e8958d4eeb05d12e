"""Parses YAML text into a `Script`, and collects all errors ("mistakes") with their line numbers in one pass.

It walks PyYAML's node tree, so scalars stay text until `values.py` parses them. A helper that yields a single value
yields nothing if the value is invalid. `checking.py` then validates the script as a whole.
"""

from collections.abc import Collection, Iterator
from difflib import get_close_matches
from pathlib import Path
from typing import Any

from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from scenarios.script.actions import VERBS, Heal
from scenarios.script.checking import ScriptChecker
from scenarios.script.expectations import CHECKS, Check
from scenarios.script.files import library
from scenarios.script.model import (
    DEFAULT_RUN_ON,
    MAX_NODES,
    MIN_NODES,
    REST,
    SETTINGS,
    Event,
    Expectation,
    Group,
    Script,
    When,
)
from scenarios.script.tables import DURATION, EVENT_KEYS, EVENTUALLY_KEYS, SIZE, TEXT, TOP_LEVEL_KEYS, FieldSpec, specs
from scenarios.script.values import LABEL, Seconds, Sides, ValueType, nearest_name
from smeg.config.yaml_nodes import describe_node, line_of, shown_key
from smeg.config.yaml_reader import DID_YOU_MEAN, Entries, YamlReader, read_with_diagnostics
from smeg.edges.system.user_files import MAX_TEXT_BYTES, read_limited
from smeg.errors import LocalError
from smeg.util.replacing import replace
from smeg.util.text_decoding import decode

MAX_TEXT = 64 * 1024
"""Characters of a script."""
MAX_GROUPS = 100
MAX_MESHES = 200
MAX_EVENTS = 500
MAX_EXPECTED = 200
MAX_LIST = 100
"""Entries of a list that is a value."""
SUGGESTIONS = 50
"""The limit on "did you mean" hints for one script, because fuzzy matching is slow."""
_SYNTAX = 'YAML; text that holds [ ] { } * & # or ends in : needs "quotes" around it'
NODES = 50
"""The default for `nodes`."""


class ScriptReader(YamlReader):
    """Parses one text on construction. `script` has everything that was valid, and `mistakes` has the errors."""

    def __init__(self, text: str, name: str, source: str) -> None:
        super().__init__(text)
        self._source = source
        self.script: Script | None = None
        self._label_lines: dict[str, int] = {}
        """The events with an `as`, and their lines."""
        self._partly_read: dict[str, Any] = {}
        """The valid fields of the last object that `_build` has parsed."""
        self._suggestions_left = SUGGESTIONS
        root = self._root(MAX_TEXT, _SYNTAX)
        if root is not None:
            self._script(root, name)
        elif not self.mistakes:
            self.add_mistake(1, "file", "is empty", "a mapping with at least hosts and timeline or expect")

    def _script(self, root: MappingNode, name: str) -> None:
        entries = self._known_entries(root, "file", TOP_LEVEL_KEYS)
        groups = self._hosts(entries.get("hosts"))
        meshes = self._name_lists(entries.get("meshes"), "meshes", "a mesh", MAX_MESHES)
        if "meshes" not in entries:
            meshes = {"demo": (1, tuple(group.name for group in groups))}
        bridges = self._name_lists(entries.get("bridges"), "bridges", "a group", MAX_GROUPS)

        script = Script(
            str(self._optional(entries, "name", LABEL, name)),
            str(self._optional(entries, "about", TEXT, "")),
            int(str(self._optional(entries, "nodes", SIZE, NODES))),
            groups,
            {mesh: value for mesh, (_, value) in meshes.items()},
            {group: value for group, (_, value) in bridges.items()},
            self._settings(entries.get("settings")),
            self._timeline(entries.get("timeline")),
            self._expect(entries.get("expect")),
            self._seconds(entries, "lasts", DEFAULT_RUN_ON),
            self._source,
        )
        if "nodes" not in entries and script.fixed >= MIN_NODES:
            script = replace(script, nodes=script.fixed)
        if not MIN_NODES <= script.nodes <= MAX_NODES:
            line = entries["nodes"][0] if "nodes" in entries else 1
            self.add_mistake(line, "nodes", f"is {script.nodes}", f"{MIN_NODES} to {MAX_NODES}")

        lines = {f"meshes.{mesh}": line for mesh, (line, _) in meshes.items()}
        lines |= {f"bridges.{group}": line for group, (line, _) in bridges.items()}
        if groups:
            ScriptChecker(script, lines, self.add_mistake, self._did_you_mean).check()
        self.script = script

    def _hosts(self, entry: tuple[int, Node] | None) -> tuple[Group, ...]:
        groups: list[Group] = []
        if entry is None:
            self.add_mistake(1, "hosts", "is missing", "groups of hosts, like `hosts: {peers: {count: rest}}`")
            return ()
        key_line, mapping = entry
        entries = self._entries(mapping, "hosts", "a mapping: a group's name, then its keys")
        if len(entries) > MAX_GROUPS:
            self.add_mistake(key_line, "hosts", f"has {len(entries)} groups", f"at most {MAX_GROUPS}")
            return ()

        for name, (line, node) in entries.items():
            location = f"hosts.{shown_key(name)}"
            for label in self._label(name, line, location):
                # After an error, keep the group's name and its valid fields, so that validation can continue.
                group = self._build(Group, node, location, line, name=label, line=line)
                groups.append(group or Group(**{"count": REST, **self._partly_read}))
        if not groups and not self.mistakes:
            self.add_mistake(key_line, "hosts", "has no group", "at least one")
        return tuple(groups)

    def _label(self, name: str, line: int, location: str) -> Iterator[str]:
        try:
            yield str(LABEL.read(name))
        except ValueError as error:
            self.add_mistake(line, location, str(error), LABEL.expected)

    def _name_lists(
        self, entry: tuple[int, Node] | None, location: str, what: str, limit: int
    ) -> dict[str, tuple[int, tuple[str, ...]]]:
        """Parse a mapping from names to lists of names. Each list is returned with its line."""
        found: dict[str, tuple[int, tuple[str, ...]]] = {}
        if entry is None:
            return found
        key_line, mapping = entry
        entries = self._entries(mapping, location, f"a mapping: {what}, then a list of names")
        is_empty = isinstance(mapping, MappingNode) and not mapping.value
        if location == "meshes" and is_empty:
            self.add_mistake(key_line, location, "has no mesh", "at least one, or nothing of `meshes`")
        if len(entries) > limit:
            self.add_mistake(key_line, location, f"has {len(entries)} entries", f"at most {limit}")
            return found

        for name, (line, node) in entries.items():
            for label in self._label(name, line, f"{location}.{shown_key(name)}"):
                found[label] = (line, self._values(node, f"{location}.{label}", LABEL))
        return found

    def _settings(self, entry: tuple[int, Node] | None) -> dict[str, Seconds]:
        entries = self._known_entries(entry[1], "settings", SETTINGS) if entry is not None else {}
        found = {}
        for key, (line, node) in entries.items():
            for value in self._scalar(node, f"settings.{key}", DURATION):
                if not 0.1 <= value <= 3600:
                    self.add_mistake(line, f"settings.{key}", f"is {value:g} s", "0.1 s to 1 h")
                found[key] = value
        return found

    def _timeline(self, entry: tuple[int, Node] | None) -> tuple[Event, ...]:
        nodes = self._items(entry[1], "timeline", MAX_EVENTS) if entry is not None else ()
        return tuple(event for node in nodes for event in self._event(node))

    def _event(self, node: Node) -> Iterator[Event]:
        line = line_of(node)
        errors_before = len(self.mistakes)
        expected = "a mapping with one verb, like `kill: leader`"
        entries = self._known_entries(node, "timeline", [*EVENT_KEYS, *VERBS], expected)

        verbs = [verb for verb in VERBS if verb in entries]
        verb = ""
        action = None
        if len(verbs) == 1:
            verb = verbs[0]
            verb_line, value_node = entries[verb]
            action = self._build(VERBS[verb], value_node, verb, verb_line)
        elif verbs or len(self.mistakes) == errors_before:
            summary = " and ".join(verbs) if verbs else "no verb"
            self.add_mistake(line, "timeline", f"has {summary} in one entry", f"one of {', '.join(VERBS)}")

        after = self._parse_check(entries["after"], "after") if "after" in entries else None
        when = self._seconds(entries, "at", 0.0) if "at" in entries else None
        wait = self._seconds(entries, "wait", 0.0)
        if when is not None and ("after" in entries or "wait" in entries):
            location = verb or "timeline"
            self.add_mistake(line, location, "has `at` and `after` or `wait`", "a time, or something that it waits for")

        label = str(self._optional(entries, "as", LABEL, ""))
        if label in self._label_lines:
            message = f"is used twice, first in line {self._label_lines[label]}"
            self.add_mistake(entries["as"][0], f"as {label}", message, "another name for each event")
        elif label:
            self._label_lines[label] = entries["as"][0]

        if action is None:
            # Later events and checks may refer to this one, so it is kept. Its action does not matter.
            yield Event(line, Heal(), label or verb)
        else:
            yield Event(line, action, label or verb, when, after, wait)

    def _parse_check(self, entry: tuple[int, Node], location: str, extra_keys: tuple[str, ...] = ()) -> Check | None:
        """Parse a check: a keyword, or a mapping with one check and possibly the `extra_keys`."""
        line, node = entry
        if isinstance(node, ScalarNode):
            if node.value not in CHECKS:
                expected = self._did_you_mean(node.value, CHECKS)
                self.add_mistake(line, location, f"{shown_key(node.value)} is not a check", expected)
                return None
            return self._build(CHECKS[node.value], ScalarNode("", ""), node.value, line)

        errors_before = len(self.mistakes)
        entries = self._known_entries(node, location, [*extra_keys, *CHECKS], "a check, or a mapping with one")
        found = [check for check in CHECKS if check in entries]
        if len(found) != 1:
            if found or len(self.mistakes) == errors_before:
                summary = " and ".join(found) if found else "no check"
                self.add_mistake(line, location, f"has {summary} in one entry", f"one of {', '.join(CHECKS)}")
            return None
        (word,) = found
        word_line, value_node = entries[word]
        return self._build(CHECKS[word], value_node, word, word_line)

    def _expect(self, entry: tuple[int, Node] | None) -> tuple[Expectation, ...]:
        if entry is None:
            return ()
        found: list[Expectation] = []
        for key, (_, node) in self._known_entries(entry[1], "expect", [when.value for when in When]).items():
            when = When(key)
            for item in self._items(node, key, MAX_EXPECTED):
                found += self._expectation(item, when)
        return tuple(found)

    def _expectation(self, node: Node, when: When) -> Iterator[Expectation]:
        line = line_of(node)
        is_eventually = when is When.EVENTUALLY
        check = self._parse_check((line, node), when.value, EVENTUALLY_KEYS if is_eventually else ())
        entries = self._entries(node, when.value, "") if isinstance(node, MappingNode) else {}

        within = Seconds(0.0)
        after = ""
        if is_eventually:
            within = self._seconds(entries, "within", 0.0)
            after = str(self._optional(entries, "after", LABEL, ""))
        if check is None:
            return

        if is_eventually and "within" not in entries:
            self.add_mistake(line, when.value, "has no `within`", "how long it may take, like `within: 5 s`")
        yield Expectation(line, when, check, _text(node), within, after)

    def _known_entries(self, node: Node, location: str, known: Collection[str], expected: str = "") -> Entries:
        """The entries of a mapping whose keys are in `known`. Reports all other keys."""
        entries = self._entries(node, location, expected or f"a mapping of some of {', '.join(known)}")
        for name in [name for name in entries if name not in known]:
            line, _ = entries.pop(name)
            self.add_mistake(line, f"{location}.{shown_key(name)}", "is not known", self._did_you_mean(name, known))
        return entries

    def _did_you_mean(self, name: str, known: Collection[str]) -> str:
        self._suggestions_left -= 1
        if self._suggestions_left >= 0:
            matches = get_close_matches(name[:64], known, n=1, cutoff=0.5)
            if matches:
                return f"{DID_YOU_MEAN} {matches[0]}?"
        return f"one of {', '.join(sorted(known))}"

    def _items(self, node: Node, location: str, limit: int) -> Iterator[Node]:
        if not isinstance(node, SequenceNode):
            self.add_mistake(line_of(node), location, f"is {describe_node(node)}", "a list: one `- …` a line")
            return
        if len(node.value) > limit:
            self.add_mistake(line_of(node), location, f"has {len(node.value)} entries", f"at most {limit}")
            return
        yield from node.value

    def _values(self, node: Node, location: str, kind: ValueType) -> tuple[Any, ...]:
        """The values in a list, or the value of a single scalar."""
        nodes = list(self._items(node, location, MAX_LIST)) if isinstance(node, SequenceNode) else [node]
        return tuple(value for one in nodes for value in self._scalar(one, location, kind))

    def _scalar(self, node: Node, location: str, kind: ValueType) -> Iterator[Any]:
        """Yield the value of a scalar, or report an error."""
        if kind.prose and isinstance(node, ScalarNode):
            return iter(self._value(node, location, kind.expected, lambda text: kind.read(node.value)))
        return iter(self._value(node, location, kind.expected, lambda text: kind.read(text or "")))

    def _optional(self, entries: Entries, key: str, kind: ValueType, default: object) -> object:
        if key not in entries:
            return default
        return next(self._scalar(entries[key][1], key, kind), default)

    def _seconds(self, entries: Entries, key: str, default: float) -> Seconds:
        return Seconds(float(str(self._optional(entries, key, DURATION, default))))

    def _field(self, spec: FieldSpec, node: Node, location: str) -> Iterator[Any]:
        """Yield the value of a field, or report an error."""
        if spec.key == "speaks" and node.value == "release-3":  # Saved scripts and run records may still have it.
            self.add_mistake(line_of(node), location, "release-3 is no longer supported", spec.kind.expected)
            return
        errors_before = len(self.mistakes)
        if spec.type is Sides:
            sides = self._items(node, location, MAX_LIST)
            parsed_value: Any = tuple(self._values(side, location, spec.kind) for side in sides)
        elif spec.kind.many:
            parsed_value = self._values(node, location, spec.kind)
        else:
            yield from self._scalar(node, location, spec.kind)
            return
        if len(self.mistakes) == errors_before:
            yield parsed_value

    def _build(self, cls: type, node: Node, location: str, line: int, /, **fixed: Any) -> Any | None:
        """Build a verb, check or group from a mapping, or from its first field's value. None after an error."""
        errors_before = len(self.mistakes)
        table = specs(cls)
        arguments = dict(fixed)
        is_null = isinstance(node, ScalarNode) and node.value in ("", "~", "null")
        if isinstance(node, MappingNode):
            entries = self._known_entries(node, location, [spec.key for spec in table])
            for spec in table:
                if spec.key in entries:
                    parsed = self._field(spec, entries[spec.key][1], f"{location}.{spec.key}")
                    arguments.update((spec.field, value) for value in parsed)
        elif not is_null:
            if table:
                first = table[0]
                arguments.update((first.field, value) for value in self._field(first, node, location))
            else:
                self.add_mistake(line_of(node), location, f"has {describe_node(node)} after it", "nothing")

        missing = [spec for spec in table if spec.required and spec.field not in arguments]
        if missing and len(self.mistakes) == errors_before:
            spec = missing[0]
            self.add_mistake(line, location, f"does not say {spec.key}", spec.kind.expected)
        self._partly_read = arguments
        return cls(**arguments) if len(self.mistakes) == errors_before else None


def _text(node: Node) -> str:
    """The text of a node on one line, for messages."""
    match node:
        case ScalarNode():
            return str(node.value)
        case SequenceNode():
            return ", ".join(_text(one) for one in node.value[:MAX_LIST])
        case _:
            parts = ((_text(key), _text(one)) for key, one in node.value[:MAX_LIST])
            return ", ".join(f"{key} {value}".strip() for key, value in parts)


def parse(text: str, source: str) -> Script:
    """Read the script in the YAML `text` of the file `source`.

    Raises `LocalError` (`bad-script`). Its message has one line for each mistake: `FILE:LINE: what; expected …`.
    """
    name = nearest_name(Path(source).stem)
    reader = read_with_diagnostics(text, lambda text: ScriptReader(text, name, source))
    if reader.mistakes or reader.script is None:
        message = "\n".join(f"{source}:{line}: {error_text}" for line, error_text in sorted(set(reader.mistakes)))
        raise LocalError("bad-script", message, "correct these lines; `smeg-cli manual scenarios` lists every word")
    # Only comments can contain bytes that could not be decoded. These are replaced, because a record needs valid text.
    return replace(reader.script, text=text.encode(errors="replace").decode())


def read(path: Path) -> tuple[Script, str]:
    """Returns the script in a file, and the text of the file. Raises `LocalError`."""
    try:
        text = decode(read_limited(path, MAX_TEXT_BYTES))
    except OSError as error:
        matches = get_close_matches(path.name, [one.stem for one in library()], 1)
        general_hint = "name a file that exists, or one that `smeg-scenario list` names"
        hint = f"did you mean {matches[0]}?" if matches else general_hint
        raise LocalError("script-unreadable", f"cannot read {path}: {error}", hint) from error
    script = parse(text, str(path))
    return script, script.text
