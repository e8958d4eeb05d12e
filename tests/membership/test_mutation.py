"""The tool that looks for mistakes which no test notices: `python -m tests.helpers.mutation`."""

from __future__ import annotations

import ast

import pytest

from tests.helpers.mutation import mutants


@pytest.mark.parametrize("module", ["admission"])
def test_each_mutant_is_another_program_that_can_be_read(module: str) -> None:
    found = mutants(module)
    assert len(found) > 40
    assert len({source for _, _, source in found}) == len(found)
    for line, description, source in found:
        ast.parse(source)
        assert line, description
