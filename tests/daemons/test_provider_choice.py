"""Users reach the right provider: the primary of a PostgreSQL with `--failback`, and all of nginx with `--balance`."""

import glob
import time
from collections import Counter

import pytest

from tests.daemons.host_resolvers import sh
from tests.daemons.phones import Phone
from tests.daemons.providers import (
    HTTP,
    PYTHON,
    TALKER,
    TCP_ECHO,
    Provider,
    addresses,
    answers_since,
    ask,
    wait_for_offers,
)
from tests.helpers.left_out import need
from tests.helpers.nodes import Node, make_world, start_mesh, wait_for, wait_for_value

pytestmark = pytest.mark.long

AS_POSTGRES = "cd /run/pg; setpriv --reuid postgres --regid postgres --clear-groups"
TLS_NGINX = """
daemon off; master_process off; user root; pid nginx.pid;
events {}
http {
  access_log off;
  client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  server { listen 443 ssl; ssl_certificate tls.pem; ssl_certificate_key tls.key; location / { return 200 NAME; } }
}
"""
NEW_CERTIFICATE = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=wiki -keyout tls.key -out tls.pem"


@pytest.fixture
def world():
    with make_world() as world:
        yield world


def add_service(admin, providers, *options):
    """Returns the service address, once all providers offer it."""
    wait_for("all have joined", lambda: {each.name for each in providers} <= admin.members("home").keys(), 20)
    admin.ask("name", "add", "home", "shop", *(f"--served-by={each.name}" for each in providers), *options)
    wait_for_offers(admin, "home", *providers)
    (address,) = addresses(admin, "home")
    return address


def test_writes_work_again_soon_after_the_primary_of_a_database_has_restarted(world):
    programs = next(iter(glob.glob("/usr/lib/postgresql/*/bin")), "/usr/lib/postgresql")
    need(f"{programs}/pg_ctl", "psql", "setpriv")
    start = f"{AS_POSTGRES} setsid {programs}/pg_ctl -D data -l log -w start </dev/null >/dev/null"
    app, primary, standby = (Node(world.host(name), world.wireguard()) for name in ("app", "primary", "standby"))
    for node in (primary, standby):
        sh(node.host, "mkdir /run/pg; chown postgres /run/pg")
    sh(primary.host, f"{AS_POSTGRES} {programs}/initdb -N -A trust -D data")
    sh(primary.host, r"printf 'host all all all trust\nhost replication all all trust\n' >>/run/pg/data/pg_hba.conf")
    settings = r"listen_addresses='*'\nunix_socket_directories='/run/pg'\n"
    sh(primary.host, f'printf "{settings}" >>/run/pg/data/postgresql.conf; {start}')
    copy = f"{programs}/pg_basebackup -h {primary.host.address(4)} -D data -R -N -c fast"
    sh(standby.host, f"{AS_POSTGRES} {copy}; {start}")
    start_mesh([app, primary, standby], "home")
    address = add_service(app, [primary, standby], "--port=5432/tcp", "--failback")

    def query(node, statement):
        return node.host.run(
            ["psql", f"host={address} user=postgres connect_timeout=2", "-Atc", statement], check=False
        )

    def all_can_write():
        return all(query(node, "create table if not exists t()").returncode == 0 for node in (app, standby))

    wait_for("writes work", all_can_write, 20)
    sh(primary.host, f"{AS_POSTGRES} {programs}/pg_ctl -D data -m fast -w stop")
    stopped_at = time.monotonic()
    wait_for_value("the standby answers", lambda: query(app, "select pg_is_in_recovery()").stdout.strip(), "t", 15)
    wait_for("the stop has lasted 4 s", lambda: time.monotonic() > stopped_at + 4, 5)
    sh(primary.host, start)
    print(f"\nwrites work again after {wait_for('writes work again', all_can_write, 20):.1f} s")


def test_a_standby_and_its_phone_fail_back_and_their_connections_to_the_standby_end(world):
    need("nginx")
    web1, web2 = (Provider(world.host(name), world.wireguard()) for name in ("web1", "web2"))
    web1.start_nginx()
    web2.start_nginx()
    phone = Phone(world)
    start_mesh([web2, web1], "home")
    phone.scan(web2, "home")
    address = add_service(web2, [web1, web2], f"--port={HTTP}/tcp", f"--port={TCP_ECHO}/tcp", "--failback")
    users = web1.host, web2.host, phone.host

    def wait_until_all_use(provider):
        for host in users:
            wait_for_value(host.name, lambda host=host: ask(host, address), provider.name, 25)

    wait_until_all_use(web1)
    web1.nginx.kill9()
    wait_until_all_use(web2)
    talkers = [host.start([*PYTHON, TALKER, address]) for host in users]
    wait_for("all talk to the standby", lambda: all(answers_since(each, 0) for each in talkers), 10)

    web1.start_nginx()
    wait_until_all_use(web1)
    for host, talker in zip(users[1:], talkers[1:], strict=True):
        wait_for(f"{host.name} is reset", lambda talker=talker: "ConnectionResetError" in talker.log.read_text(), 10)


def test_thirty_members_use_all_three_providers_and_only_those_of_a_failed_one_move(world):
    need("nginx", "openssl", "curl")
    providers = [Node(world.host(f"web{number}"), world.wireguard()) for number in range(3)]
    users = [Node(world.host(f"user{number}"), world.wireguard(), role="client") for number in range(30)]
    servers = {}
    for each in providers:
        (each.host.folder / "nginx.conf").write_text(TLS_NGINX.replace("NAME", each.name))
        sh(each.host, f"cd /run/home; {NEW_CERTIFICATE}")
        servers[each.name] = each.host.start(["nginx", "-p", "/run/home", "-c", "nginx.conf", "-e", "stderr"])
    start_mesh([*providers, *users], "home")
    address = add_service(providers[0], providers, "--port=443/tcp", "--check=https://:443/healthz", "--balance")

    def provider_of(user, among):
        """The provider that `shares` shows, once it also answers."""
        wait_for_offers(user, "home", *among)

        def is_served_as_shown():
            (service,) = user.call("shares", mesh="home")["service_addresses"]
            shown[:] = [row["name"] for row in service["providers"] if row["used"]]
            return shown == [user.host.run(["curl", "-skm3", f"https://{address}"], check=False).stdout]

        shown = []
        wait_for(f"{user.name} is served", is_served_as_shown, 60)
        return shown[0]

    before = {user: provider_of(user, providers) for user in users}
    print(f"\nusers by provider: {Counter(before.values())}")
    assert set(before.values()) == set(servers)

    *remaining, failed = providers
    servers[failed.name].kill9()
    moved = {user for user in users if provider_of(user, remaining) != before[user]}
    assert moved == {user for user in users if before[user] == failed.name}
