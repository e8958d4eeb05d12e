"""Lets simulated hosts exchange packets."""

from scenarios.simulated.testbed import SimulatedTestbed

STEP = 0.2
"""Seconds between two pings."""


def talk(stage: SimulatedTestbed, pairs: list[tuple[str, str]], seconds: float) -> list[tuple[str, str]]:
    """Ping for so many seconds. Returns the pairs whose last ping was lost."""
    for _ in range(round(seconds / STEP)):
        stage.ping_pairs(pairs)
        stage.run(STEP)
    return [pair for pair, path in zip(pairs, stage.ping_pairs(pairs), strict=True) if not path.arrived]
