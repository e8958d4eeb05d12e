"""Ubuntu's AppArmor profiles let `wg` and `wg-quick` open files only in /etc/wireguard, and pipes."""

import re
from pathlib import Path

TOP = Path(__file__).parents[1]
GAP = r"""(?:", f?"| )"""
"""Between two words of a shell command, or of a list of arguments."""
ELSEWHERE = r"(?!/etc/wireguard/|/dev/stdin)"
FILE_ARGUMENTS = (
    rf"wg-quick{GAP}(?:up|down|strip|save){GAP}{ELSEWHERE}[^\s\"`]*(?:/|\.conf)",
    rf"wg{GAP}(?:set|add|sync)conf(?:\", [^,]+, f?\"| \S+ ){ELSEWHERE}",
    rf"wg{GAP}set\b.*(?:private|preshared)-key{GAP}{ELSEWHERE}",
)


def test_no_test_or_page_gives_them_a_file_elsewhere() -> None:
    pattern = re.compile("|".join(FILE_ARGUMENTS))
    files = [TOP / "README.md", *TOP.glob("docs/**/*.md"), *TOP.glob("tests/**/*.py"), *TOP.glob("tests/**/*.sh")]
    found = [f"{file.name}: {command}" for file in files for command in pattern.findall(file.read_text())]
    assert found == []
