"""The output of `smeg-cli ping` at a terminal."""

from smeg.client.pings import without_repeats


def test_an_error_is_shown_once_for_each_outage_and_every_reply_is_shown():
    def lost(number):
        return [b"From fd00::1 icmp_seq=%d Destination unreachable\n" % number, b"ping: sendmsg: No key\n"]

    replies = [b"64 bytes from fd00::2: icmp_seq=%d ttl=64 time=1 ms\n" % number for number in (3, 4)]
    assert list(without_repeats([*lost(1), *lost(2), *replies, *lost(5), *lost(6)])) == [*lost(1), *replies, *lost(5)]
