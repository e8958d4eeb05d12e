"""Gets rid of the held copies of nftables tables, which outlive a killed daemon, and lists the tables that filter."""

from actors.host.edges.table_holder import parse_copy_name
from scenarios.real.hosts import Host
from smeg.acl.log_table import TABLE_PREFIX
from tests.helpers.nodes import wait_for


def ruleset_without_logs(host: Host) -> str:
    """The connection logs also name addresses and ports that no rule has."""
    tables = host.run(["nft", "list", "ruleset"]).stdout.split("table inet ")
    return "table inet ".join(each for each in tables if not each.startswith(TABLE_PREFIX))


def remove_all_tables(host: Host) -> None:
    """Flush the tables of a killed daemon, and kill the holder of their copies."""
    names = host.run(["nft", "list", "tables"]).stdout.split()
    (holder,) = {pid for _, pid in map(parse_copy_name, names) if pid}
    host.run(["sh", "-ec", f"kill -KILL {holder}; nft flush ruleset"])
    wait_for("no copy is left", lambda: ".held" not in host.run(["nft", "list", "tables"]).stdout, 10)
