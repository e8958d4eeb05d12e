"""The web UI supports Safari 16.0, and its tests run in Chromium. So they search its source for newer features."""

import re
from pathlib import Path

import pytest

FILES = Path(__file__).parents[2] / "smeg" / "api" / "page"
NEWER = {
    ".js": {
        r"\b(Map|Object)\.groupBy\b": "Map.groupBy(rows, key)",
        r"\b(fromAsync|withResolvers|sumPrecise|canParse)\b|Promise\.try|URL\.parse|RegExp\.escape": "URL.parse(x)",
        r"AbortSignal\.any|requestIdleCallback|startViewTransition|OffscreenCanvas": "new OffscreenCanvas(1, 1)",
        r"CompressionStream|adoptedStyleSheets|\bTemporal\b|DurationFormat|\bIterator\.": "Iterator.from(x)",
        r"(?<!\.)\.(union|intersection|(symmetricD|d)ifference|is(Sub|Super)setOf|isDisjointFrom)\(": "a.union(b)",
        r"\.(keys|values|entries)\(\)\s*\.(map|filter|find|some|every|flatMap|forEach|reduce|toArray)\(": (
            "nodes.values().map(f)"
        ),
        r"\.(checkVisibility|(show|hide|toggle)Popover|showPicker|requestClose|(is|to)WellFormed)\(": "e.showPicker()",
        r"\.(toBase64|fromBase64|toHex|getOrInsert|moveBefore)\(|\bpopover\b": "bytes.toBase64()",
        r"new FormData\(\w+,": "new FormData(form, submitter)",
        r"\(\?<[=!]": "/(?<=a)b/",
        r"\bstatic \{|\bwith \{ type:|\busing \w+ =": "static {",
        r"for await \([^)]* of [\w.]+\.body\b": "for await (const part of response.body)",
    },
    ".css": {
        r"\b(color-mix|light-dark|contrast-color|anchor)\(|\(from ": "color-mix(in srgb, red, blue)",
        r"&|\{[^{}]*;[^{}]*\{": "a { color: red; b { color: blue } }",
        r"@(scope|starting-style|property)\b": "@starting-style",
        r"@media[^{]*[<>]": "@media (width < 600px)",
        r"\b(text-wrap|field-sizing|scrollbar-(gutter|width|color)|content-visibility|zoom):": "text-wrap: balance",
        r":(user-(in)?valid|popover-open|open|dir\(|:details-content)|\dr?lh\b": "input:user-invalid",
        r"(?<!-webkit-user-select: none; )(?<!-)\b(user-select|backdrop-filter):": "a { user-select: none }",
    },
    ".html": {r"\b(popover|popovertarget|commandfor|importmap)\b|<search\b": "<div popover>"},
}
"""For each kind of file: patterns of features that Safari 16.0 lacks, each with an example."""


@pytest.mark.parametrize("suffix", NEWER)
def test_no_feature_is_newer_than_safari_16(suffix):
    sources = {path.name: path.read_text() for path in FILES.glob(f"*{suffix}")}
    assert sources
    for pattern, example in NEWER[suffix].items():
        assert re.search(pattern, example)
        assert [(name, found[0]) for name, text in sources.items() if (found := re.search(pattern, text))] == []
