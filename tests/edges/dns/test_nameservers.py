"""The DNS servers of a host."""

from smeg.edges.dns.nameservers import effective_nameservers


def test_programs_ask_three_servers_and_systemd_resolved_asks_all(tmp_path):
    listed, missing = tmp_path / "resolv.conf", tmp_path / "missing"
    listed.write_text("".join(f"nameserver {each}\n" for each in ("typo", "fe80::1%eth0", "::2", "::3", "192.0.2.4")))
    assert list(map(str, effective_nameservers((listed, missing)))) == ["fe80::1", "::2", "::3"]
    assert len(effective_nameservers((missing, listed))) == 4
