"""The tests that `make test-kernel` runs. Most of them also run with wireguard-go, in the other test targets."""

from typing import NamedTuple


class Part(NamedTuple):
    """One run of pytest, in a guest of its own."""

    file: str
    options: tuple[str, ...] = ()
    real_clock: bool = False
    """The quick clock hides faults of slowness, so some parts do without it."""
    smoke: bool = False
    """Whether it belongs to the quickest parts, which CI runs."""
    smoke_options: tuple[str, ...] = ()
    """Further options for that run."""
    machines: bool = False
    """Whether it boots whole machines, which only root can build."""
    laptop: bool = False
    """Whether its guest is set up like a developer's laptop, by `laptop.sh`."""


ONLY_KERNEL = ("-m", "kernel")
DEBIAN = 12
"""The release on the whole machines."""

PARTS = (
    Part("tests/machines/test_kernel_wireguard.py", ("-k", f"debian{DEBIAN}"), machines=True),
    Part("tests/random_hosts/test_random_hosts.py", ("-k", "real_packets")),
    Part("tests/daemons/test_degraded_links.py"),
    # Rules and shares.
    Part("tests/daemons/test_rules.py"),
    Part("tests/daemons/test_shared_networks.py"),
    # Exits.
    Part("tests/daemons/test_exit_closed.py", smoke=True, smoke_options=("-k", "one_command_each_makes_an_exit")),
    Part("tests/daemons/test_exit_use.py"),
    Part("tests/daemons/test_exit_daemons.py", real_clock=True),
    Part("tests/daemons/test_default_route.py"),
    Part("tests/daemons/test_crowded_hosts.py"),
    # Devices.
    Part("tests/daemons/test_phones.py"),
    Part("tests/daemons/test_phone_at_home.py"),
    Part("tests/daemons/test_spare_peers.py"),
    # Path MTU, relays and TCP.
    Part("tests/daemons/test_bad_links.py"),
    Part("tests/path_matrix/test_path_matrix.py", ("-k", "narrow_at_laptop or narrow_beyond or narrow_relay")),
    Part("tests/daemons/test_silent_tunnels.py"),
    Part("tests/daemons/test_server_at_home.py"),
    Part("tests/daemons/test_move_to_direct_path.py"),
    Part("tests/daemons/test_second_address.py"),
    Part("tests/daemons/test_clients.py", real_clock=True),
    Part("tests/edges/test_relay_with_gro.py"),
    # Restarts without loss.
    Part("tests/daemons/test_restart.py"),
    # The interface, its routes and the tables.
    Part("tests/daemons/test_kernel_bridges.py"),
    Part("tests/daemons/test_kernel_mesh.py", real_clock=True, smoke=True),
    Part("tests/edges/test_backends.py", ONLY_KERNEL),
    Part("tests/edges/firewalls/test_every_table.py", smoke=True),
    Part("tests/scenarios/test_hosts.py", ONLY_KERNEL),
    # Test hosts and a daemon on loopback, beside Docker and the daemon of the developer.
    Part(
        "tests/scenarios/test_sysctls.py",
        ("tests/daemons/test_log_of_changes.py", "-k", "no_namespace_forwards or log_of_changes"),
        laptop=True,
        smoke=True,
    ),
)
RANDOM_HOSTS = 20
