"""The tests share code through helpers, so a test file can be changed or deleted by itself."""

import re
from pathlib import Path

IMPORT_OF_A_TEST = re.compile(r"^\s*(?:from|import) tests\b.*\btest_", re.MULTILINE)


def test_no_file_imports_a_test() -> None:
    files = Path(__file__).parent.rglob("*.py")
    assert [file.name for file in files if IMPORT_OF_A_TEST.search(file.read_text())] == []
