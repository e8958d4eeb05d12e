"""Parses YAML text into nodes with line numbers, and describes syntax errors in terms that users understand."""

import re
from collections.abc import Callable
from contextlib import suppress

import yaml
from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from smeg.config.yaml_diagnostics import LINE_BREAK, NAME_PREFIX, diagnose
from smeg.config.yaml_structure import Finding, missing_colon, missing_comma, unmatched_bracket, wrong_indentation
from smeg.util.notation import short_repr
from smeg.util.text_decoding import UNDECODED, encoding_problem, with_straight_quotes

ONE_KEY_PER_LINE = "one `key: value` per line"
_MAX_DEPTH = 100
"""The maximum nesting of brackets. PyYAML's parsing time grows with the square of the depth."""
ReportMistake = Callable[[int, str, str], None]
"""Takes a line number, the error, and what was expected instead (empty for a plain syntax error)."""
_SCALARS = frozenset(
    f"tag:yaml.org,2002:{kind}" for kind in ("bool", "int", "float", "str", "timestamp", "value", "merge")
)


class _Loader(yaml.SafeLoader):
    """Accepts the placeholders that `smeg.util.text_decoding.decode` leaves for undecodable bytes, as in comments."""

    def check_printable(self, data: str) -> None:
        super().check_printable(UNDECODED.sub("?", data))


def compose(text: str, max_length: int, report: ReportMistake) -> Node | None:
    """The document as nodes, or None if it is empty, has more than `max_length` characters, or cannot be read."""
    if len(text) > max_length:
        report(1, f"the file has {len(text)} characters", f"at most {max_length}")
        return None
    if (index := _index_of_excess_nesting(text)) is not None:
        report(_line_at(text, index), "the file is nested too deeply", ONE_KEY_PER_LINE)
        return None

    # PyYAML checks for control characters in the constructor, before it parses anything.
    try:
        loader = _Loader(text)
    except yaml.reader.ReaderError as error:
        code_point = ord(text[error.position])
        report(_line_at(text, error.position), f"the line contains the control character U+{code_point:04X}", "text")
        return None

    try:
        node: Node | None = loader.get_single_node()
        return node
    except yaml.MarkedYAMLError as error:
        _report_syntax_error(text, error, loader.line, report)
    except (ValueError, OverflowError) as error:
        # The scanner itself fails on some text, such as an escape beyond Unicode, or a version with a thousand digits.
        report(loader.line + 1, f"the line cannot be read: {error}", "")
    except RecursionError:
        report(loader.line + 1, "the file is nested too deeply", ONE_KEY_PER_LINE)
    finally:
        loader.dispose()
    return None


def _line_at(text: str, index: int) -> int:
    """The number, from 1, of the line that has the character at `index`."""
    return 1 + len(LINE_BREAK.findall(text[:index]))


def _index_of_excess_nesting(text: str) -> int | None:
    """The first index at which more than `_MAX_DEPTH` brackets are open, if there is one."""
    depth = 0
    for bracket in re.finditer(r"[\[\]{}]", text):
        if bracket[0] in "[{":
            depth += 1
        elif depth > 0:
            depth -= 1
        if depth > _MAX_DEPTH:
            return bracket.start()
    return None


def _report_syntax_error(text: str, error: yaml.MarkedYAMLError, line: int, report: ReportMistake) -> None:
    """Report the line that the user has to change, or PyYAML's own message if that line cannot be found."""
    last = error.problem_mark.line if error.problem_mark else line
    found = _find_cause(text, error.context_mark or error.problem_mark, error.problem_mark)
    if found is not None:
        index, (what, instead) = found
        report(index + 1, what, instead)
    else:
        message = f"{error.context or ''} {error.problem or ''}"
        report(last + 1, " ".join(message.split()), "")


def _find_cause(text: str, context: yaml.Mark | None, problem: yaml.Mark | None) -> Finding | None:
    """PyYAML gave up at `problem`, in something that began at `context`."""
    if context is None or problem is None:
        return None
    with suppress(yaml.YAMLError, ValueError, OverflowError):  # The errors of the scanner, as in `compose`.
        bracket = unmatched_bracket(yaml.scan(text, _Loader))
        if bracket and bracket[0] <= problem.line:
            return bracket
    return (
        diagnose(text, min(context.line, problem.line), problem.line)
        or missing_comma(text, context, problem)
        or missing_colon(text, context, problem)
        or wrong_indentation(text, problem)
    )


def explain_non_mapping(text: str, node: Node, expected: str, subject: str = "") -> tuple[int, str, str]:
    """Explain why a node is not a mapping: returns the line number, the error, and what was expected. If a typo such as
    a missing space has turned the mapping into a scalar, the result points at that typo."""
    found = diagnose(text, node.start_mark.line, node.end_mark.line) if isinstance(node, ScalarNode) else None
    if found is None:
        return line_of(node), f"{subject}is {describe_node(node)}", expected
    index, (what, instead) = found
    return index + 1, what, instead


def scalar(node: Node) -> str | None:
    """The text of a scalar as the user wrote it, ignoring YAML's implicit types. None for null. Raises `ValueError`."""
    if not isinstance(node, ScalarNode):
        raise ValueError(f"is {describe_node(node)}{_suggestion_without_space(node)}")
    if is_empty(node):
        return None
    if node.tag not in _SCALARS:
        tagged = f"{node.tag.removeprefix('tag:yaml.org,2002:')} {node.value}".strip()
        raise ValueError(f"is {short_repr(tagged)}, whose ! has a special meaning in YAML (put quotes around it)")

    text = str(node.value)
    straight = with_straight_quotes(text)
    looks_quoted = len(text) > 1 and straight[0] == straight[-1] and straight[0] in "'\""
    is_unquoted_for_yaml = node.style is None
    if looks_quoted and is_unquoted_for_yaml and straight != text:
        # The text is in typographic quotes, which mean nothing to YAML.
        text = text[1:-1]
    if mistake := encoding_problem(text):
        raise ValueError(mistake)
    return text


def _suggestion_without_space(node: Node) -> str:
    """To YAML, the items of `[tag: staff]` and `[80: 8080]` are mappings."""
    if isinstance(node, MappingNode):
        match node.value:
            case [(ScalarNode(value=key), ScalarNode(value=value))]:
                if re.fullmatch(rf"({NAME_PREFIX}|[0-9]{{1,5}}):[\w.-]{{1,63}}", f"{key}:{value}"):
                    return f" (did you mean {key}:{value}, without the space?)"
    return ""


def is_empty(node: Node) -> bool:
    """Whether the node is YAML's null, as for a key without a value."""
    return isinstance(node, ScalarNode) and node.tag == "tag:yaml.org,2002:null"


def last_line(text: str) -> int:
    """The number of the last line. PyYAML counts one more if the text ends with a line break."""
    count = len(LINE_BREAK.split(text))
    ends_with_break = LINE_BREAK.search(text[-1:]) is not None
    return count - 1 if ends_with_break else count


def shown_key(name: str) -> str:
    """A key from the file, formatted for an error message. It is quoted only if necessary."""
    return name if re.fullmatch(r"[A-Za-z0-9_.-]{1,60}", name) else short_repr(name)


def describe_node(node: Node) -> str:
    if isinstance(node, ScalarNode):
        return "empty" if is_empty(node) else "a single value"
    return "a list" if isinstance(node, SequenceNode) else "a mapping"


def line_of(node: Node) -> int:
    return node.start_mark.line + 1
