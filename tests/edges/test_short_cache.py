"""Lookups are cached for a second, and then take no memory."""

from weakref import WeakSet

from smeg.edges.underlay.short_cache import cached_for_a_second


class Route:
    pass


def test_a_result_is_reused_within_its_second_and_freed_afterwards() -> None:
    now, alive = 0.0, WeakSet()
    look_up = cached_for_a_second(lambda host: Route(), lambda: now)
    for second in range(10):
        now = second + 0.1
        alive.update(map(look_up, ("one", "two")))
        now += 0.8
        assert look_up("one") in alive
        assert look_up("one") is not look_up("two")
        assert len(alive) == 2
