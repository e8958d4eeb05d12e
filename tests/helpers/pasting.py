"""Extracts the shell commands that a reader of the documentation pastes into a terminal."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
EXAMPLE = "7-amber-fox@203.0.113.7"
"""The short code in the examples of the documentation. Readers type their own code in its place."""
_VARYING = {
    r"(\w{4}-){13}\w{4}": "RECOVERY",
    r"\d+-[a-z]+-[a-z]+@": "CODE@",
    r"\bfd[0-9a-f]{2}:[0-9a-f:]+": "IPV6",
    r"\b10(\.\d+){3}": "IPV4",
    r"\([a-z2-7]{12}\)": "(ID)",
    r"[\d.]+ ?ms\b( \d+% lost)?": "DELAY",
    r"(\d+[ms] )+ago|(?<=  )now(?=  )": "TIME",
    r"[\d.]+ (B|KiB)\b": "SIZE",
}
"""The parts of an output that differ from run to run, and what stands for them in a comparison."""
_BLOCK_OR_HEADING = re.compile(r"^```(?s:.*?)^```|^(?P<level>#+) (?P<title>.+)\n", re.MULTILINE)
"""Matches blocks of code too, so that a comment in one is not taken for a heading."""


def recipes(page: str) -> dict[str, list[str]]:
    """The blocks of shell commands below each heading. Each block is for one machine."""
    sections = re.split(r"^## (.+)\n", (ROOT / page).read_text(), flags=re.MULTILINE)[1:]
    pairs = zip(sections[::2], sections[1::2], strict=True)
    return {heading: re.findall(r"^```sh\n(.*?)^```", text, re.MULTILINE | re.DOTALL) for heading, text in pairs}


def section(page: str, heading: str) -> str:
    """The text below this heading, up to the next heading of the same or a higher level."""
    text = (ROOT / page).read_text()
    headings = [found for found in _BLOCK_OR_HEADING.finditer(text) if found["level"]]
    matches = [found for found in headings if found["title"] == heading]
    assert len(matches) == 1, f"{page} has {len(matches)} headings '{heading}'"
    start, level = matches[0].end(), len(matches[0]["level"])
    ends = (found.start() for found in headings if found.start() >= start and len(found["level"]) <= level)
    return text[start : next(ends, len(text))]


def _read(place: str) -> str:
    page, _, heading = place.partition("#")
    return section(page, heading) if heading else (ROOT / page).read_text()


def with_code(block: str, output: str) -> str:
    """The block with the example code replaced by the one in `output`, which another machine has printed."""
    found = re.search(r"\d+-[a-z]+-[a-z]+@\S+", output)
    assert EXAMPLE not in block or found, output
    return block.replace(EXAMPLE, found[0]) if found else block


def blocks(place: str, language: str) -> list[str]:
    """All blocks of code in this language on a page, or in one of its sections: `README.md#Start`."""
    return re.findall(rf"^```{language}\n(.*?)^```", _read(place), re.MULTILINE | re.DOTALL)


def transcript(page: str) -> list[tuple[str, str, str]]:
    """The machine, the command and the output for each line like `server$ ping desktop` in the `console` blocks."""
    parts = re.split(r"^(\w+)\$ (.+)\n", "".join(blocks(page, "console")), flags=re.MULTILINE)[1:]
    return list(zip(parts[::3], parts[1::3], parts[2::3], strict=True))


def printed_as_shown(printed: str, shown: str) -> bool:
    """Whether a command has printed what a page shows. There, a line `…` stands for any number of lines."""
    pattern = "".join(r"(.*\n)*" if line == "…\n" else re.escape(line) for line in _comparable_lines(shown))
    return re.fullmatch(pattern, "".join(_comparable_lines(printed))) is not None


def _comparable_lines(text: str) -> list[str]:
    for pattern, name in _VARYING.items():
        text = re.sub(pattern, name, text)
    return [" ".join(line.split()) + "\n" for line in text.splitlines() if line.strip()]
