"""An error in a mapping or a list names the line of the mistake, and what is allowed there."""

import pytest

from smeg.config.lint import lint
from smeg.config.reading import read

NOTIFY = "notify:\n  url: https://example.org/secret\n  ignore: tv\n"
NETWORKS = "".join(f"  - 10.0.{number}.0/24\n" for number in range(70))


@pytest.mark.parametrize(
    ("text", "line", "said"),
    [
        (NOTIFY + "  as: xml", 4, "as is 'xml'; expected text or json"),
        (NOTIFY + "  as: [text]", 4, "as is a list; expected text or json"),
        (NOTIFY + "  after: 5s", 4, "expected a duration from 10"),
        (NOTIFY + "  after: soon", 4, "expected a duration from 10"),
        (NOTIFY + "  wach: nas", 4, "'wach'; expected the keys url, as, watch"),
        (NOTIFY + "  watch: {a: b}", 4, "watch is neither text nor a list"),
        (NOTIFY + "  watch: example.org/secret", 4, "not a name, an id or tag:NAME"),
        (NOTIFY + "  watch:\n  - nas\n  - example.org/secret", 6, "not a name, an id or tag:NAME"),
        ("meshes:\n  home:\n    notify:\n      after: 1m\n      url: example.org/secret", 5, "begin with https://"),
        ("share:\n  - network: 10.0.0.0/24\n    bothWays: maybe", 3, "expected true or false"),
        ("services:\n  - name: http\n    port: 0", 3, "from 1 to 65535"),
        ("exitExcept:\n  - user:a\n  - 10.0.0.1\n  - 10.0.0.1/32", 4, "twice; the first is on line 3"),
        ("exitExcept:\n" + NETWORKS, 66, "has 70 values; expected at most 64"),
    ],
    ids=lambda value: str(value)[-20:],
)
def test_an_error_names_its_line_and_the_range_or_the_choices(text, line, said):
    ((number, mistake),) = read(text).mistakes
    assert number == line
    assert said in mistake
    assert "secret" not in mistake


def test_a_check_warns_of_a_heartbeat_monitor_unless_a_format_is_given():
    text = "meshes:\n  home:\n    notify:\n      url: https://example.org/api/push/secret\n"
    (warning,) = lint(text, "file", None)
    assert warning.startswith("file:4: meshes.home.notify: Uptime Kuma counts")
    assert lint(f"{text}      as: text\n", "file", None) == []
