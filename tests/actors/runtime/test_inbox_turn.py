"""A Gossip actor whose inbox is never empty still turns to its sockets."""

from types import SimpleNamespace

from actors.runtime.inbox_turn import InboxTurn


def test_a_turn_lasts_for_the_messages_that_wait_at_its_beginning() -> None:
    inbox = SimpleNamespace(waiting=0)
    turn = InboxTurn(inbox)
    for waiting in (3, 500):
        inbox.waiting, handled = waiting, 0
        while handled < 1000 and not turn.count_message():
            handled += 1
            inbox.waiting += 1
        assert handled == waiting
        turn.end()
