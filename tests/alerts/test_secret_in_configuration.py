"""The URL in the key `notify` appears in no output."""

import pytest

from smeg.client import bug_report
from smeg.client.configuring import _changed_settings
from smeg.config.configuration import parse
from smeg.config.variables import with_variables
from smeg.errors import LocalError

URL = "https://user:secret@hooks.example.org/secret"


@pytest.mark.parametrize(
    "text", ["notify: '@", "notify:@", "notify: @: x", "notify: {@}", "notify: !x @", "notify:\n  url: '@"]
)
def test_a_mistake_in_the_file_does_not_quote_it(text):
    with pytest.raises(LocalError) as caught:
        parse(text.replace("@", URL), "file")
    assert "secret" not in str(caught.value)


def test_a_mistake_in_the_variable_does_not_quote_it():
    with pytest.raises(LocalError) as caught:
        with_variables(parse("", "file"), {"SMEG_NOTIFY": f"{{{URL}}}"})
    assert "secret" not in str(caught.value)


def test_the_summary_and_the_bug_report_show_only_the_host(tmp_path):
    file = tmp_path / "node.yaml"
    file.write_text(f"notify: {URL}\nmeshes:\n  home:\n    notify: {URL}\n")
    summary = str(_changed_settings(parse(file.read_text(), "file")))
    report = bug_report._as_json(lambda: bug_report._configuration(file))
    for text in (summary, report):
        assert "hooks.example.org" in text
        assert "/secret" not in text
        assert ":secret" not in text
