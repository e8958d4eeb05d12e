"""Neither the inbox nor the sockets of a busy Gossip actor starve."""

import pytest

from actors.inbox_turn import InboxTurn


@pytest.mark.parametrize(
    ("pause", "had_messages", "length"), [(0.001, True, 0.05), (0.1, True, 0.3), (5, True, 0.5), (5, False, 0.05)]
)
def test_the_turn_of_the_inbox_grows_with_the_time_that_its_messages_waited(pause, had_messages, length):
    turn = InboxTurn(0.05)
    turn.end(0, had_messages)
    assert [turn.is_over(pause + share * length) for share in (0, 0.99, 1.01)] == [False, False, True]
