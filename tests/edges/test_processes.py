"""The daemon's command line is read as the daemon itself reads it."""

from pathlib import Path

import pytest

from smeg.edges.system.processes import path_option


@pytest.mark.parametrize("first", ["", "--config a", "--config=a"])
@pytest.mark.parametrize("last", ["--config b=c", "--config=b=c"])
def test_the_last_value_of_an_option_counts(first: str, last: str) -> None:
    arguments = f"smeg-node {first} {last} --configure d".split()
    assert path_option(arguments, "--config") == Path("b=c")
    assert path_option(arguments, "--state-dir") is None
