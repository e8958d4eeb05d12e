"""A count that leaves its budget fails with an explanation, and with lines that set a fitting limit."""

from collections import Counter
from pathlib import Path

import pytest

from tests.budgets.judging import check


@pytest.mark.parametrize(
    ("parts", "said"),
    [
        (Counter(beats=99, probes=7), r"(?s)sent rose to 106, above its limit of 105.*\+7 probes\n  -1 hello\n.*why"),
        (Counter(beats=80, hello=1), r"(?s)sent fell to 81, far below its limit of 105.*-19 beats\nTo keep"),
    ],
)
def test_a_failure_names_the_changed_parts_and_a_limit_that_fits(parts: Counter, said: str, tmp_path: Path) -> None:
    limits = tmp_path / "limits.toml"
    limits.write_text('[sent]\nlimit = 105\nparts = "beats=99 hello"')
    check({"sent": Counter(beats=105)}, 0.05, limits)
    with pytest.raises(pytest.fail.Exception, match=said) as failure:
        check({"sent": parts}, 0.05, limits)
    limits.write_text(failure.value.msg.partition("\n\n")[2])
    check({"sent": parts}, 0.05, limits)
