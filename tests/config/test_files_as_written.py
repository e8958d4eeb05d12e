"""Configuration files as people, editors and other systems write them. Each one means the same as its clean form, or
the mistake is reported with its line and with what to write instead."""

import pytest

from smeg.config.configuration import parse
from smeg.errors import LocalError
from smeg.util.text_decoding import decode

NBSP, ZERO_WIDTH = "\u00a0", "\u200b"
SAME = {
    # Numbers and truth values, even if YAML 1.1 reads them as something else.
    "restartGrace: 060\nkeepAliveWg: 030\ndnsPort: 0053": "restartGrace: 60\nkeepAliveWg: 30\ndnsPort: 53",
    "gossipPort: '51801'": "gossipPort: 51801",
    'metricsListen: "9478"': "metricsListen: 9478",
    "mtu: 1400.0": "mtu: 1400",
    "mtu: 1400 B": "mtu: 1400",
    "shards: '8'": "shards: 8",
    "advertiseRoutes: 'true'\nacceptDefaults: YES": "advertiseRoutes: true\nacceptDefaults: true",
    "dnsResolved: n": "dnsResolved: false",
    # Durations.
    "restartGrace: 10s": "restartGrace: 10",
    "restartGrace: 1m30s": "restartGrace: 90",
    "hookTimeout: '250ms'": "hookTimeout: 0.25",
    "keepAliveWg: 1 min": "keepAliveWg: 60",
    # Names that YAML 1.1 reads as something else.
    "name: no": 'name: "no"',
    "name: 12": 'name: "12"',
    "name: 2026-01-01": 'name: "2026-01-01"',
    "name: Paris": "name: paris",
    "name: Zürich": "name: xn--zrich-kva",
    "meshes:\n  Büro: {acceptDefaults: true}": "meshes:\n  xn--bro-hoa: {acceptDefaults: true}",
    "role: Client\nlogLevel: INFO": "role: client\nlogLevel: info",
    "role: \uff50\uff45\uff45\uff52\nmtu: \uff11\uff14\uff10\uff10": "role: peer\nmtu: 1400",
    # Values that mean "not set".
    "publicEndpoint: none\nadvertise: None\ncontrolGroup: none": "",
    "metricsListen: none\ndnsAddress: none\npostUp: none": "",
    "meshes:\n  home:\n#    advertiseRoutes: true": "",
    "meshes:\n# none yet": "",
    "importRoutes: all\nexportRoutes: All": "",
    # Route filters.
    "importRoutes: none": 'importRoutes: ["!0.0.0.0/0", "!::/0"]',
    "exportRoutes: None": 'exportRoutes: ["!0.0.0.0/0", "!::/0"]',
    # Addresses.
    "publicEndpoint: Paris.Example.org.": "publicEndpoint: paris.example.org",
    "publicEndpoint: paris.example.org.:51801": "publicEndpoint: paris.example.org:51801",
    "publicEndpoint: 2001:DB8:0::7": "publicEndpoint: 2001:db8::7",
    'metricsListen: "*:9478"': 'metricsListen: "[::]:9478"',
    # Meshes.
    "meshes:\n  Home:\n    acceptDefaults: true": "meshes:\n  home:\n    acceptDefaults: true",
    # Unusual blanks and quotes that look like the usual ones.
    "name:\tparis\nmtu: 1400\t": "name: paris\nmtu: 1400",
    f"name: paris{NBSP}\nmtu:{NBSP}1400": "name: paris\nmtu: 1400",
    f"{NBSP}{NBSP}mtu: 1400": "mtu: 1400",
    f"meshes:\n{NBSP} home:\n  {NBSP} acceptDefaults:{NBSP}true": "meshes:\n  home:\n    acceptDefaults: true",
    f"name: paris{ZERO_WIDTH}": "name: paris",
    "name: “paris”\nlogLevel: \u2018debug\u2019": "name: paris\nlogLevel: debug",
    '{\n\t"name": "paris",\n\t"mtu": 1400\n}': "name: paris\nmtu: 1400",
    # Line endings and document markers.
    "name: paris\r\nmtu: 1400\r\n": "name: paris\nmtu: 1400",
    "name: paris\rmtu: 1400\r": "name: paris\nmtu: 1400",
    "---\nname: paris\n...\n": "name: paris",
}
WRONG = {
    "publicEndpoint: 2001:db8::7%eth0": "1: publicEndpoint: .* zone %eth0",
    "advertise: 2001:db8::%eth0/48": "1: advertise: .* zone",
    "advertise: '2001:db8::'": "1: advertise: .* no length",
    "importRoutes: [none]": "1: importRoutes: has 'none' in a list .write it alone",
    "importRoutes: !2001:db8::/32": "1: importRoutes: is '!2001:db8::/32'.*quotes",
    "importRoutes: [!2001:db8::/32, !fd00::/8]": "1: .*quotes around each",
    "name: a\npublicEndpoint: [2001:db8::7]:51800": r"2: .*quotes around it: publicEndpoint: '\[2001:db8::7\]:51800'",
    "name: a\ngossipAddress: *": r"2: .*quotes around it: gossipAddress: '\*'",
    "name: @paris": "1: .*quotes around it: name: '@paris'",
    "publicEndpoint: 192.0.2.1: 51800": "1: .*colon and a space.*quotes",
    'description: "room #4"\n  name: paris': "2: (?!.*closing quote)",
    "publicEndpoint: '192.0.2.1": "1: .*no closing quote",
    "publicEndpoint: 2001:db8::7:51800": r"1: .*did you mean \[2001:db8::7\]:51800\?",
    "publicEndpoint: 192.168.001.010": r"1: .*did you mean 192\.168\.1\.10\?",
    "publicEndpoint: https://paris.example.org": "1: .*did you mean paris.example.org",
    "name:paris": "1: .*no space after its colon; expected name: paris",
    "mtu: 1400\nname:paris": "2: .*no space after its colon; expected name: paris",
    "meshes:\n  home:\n    acceptDefaults:true": "3: meshes.home: .*no space after its colon",
    "mtu = 1400": "1: .*= instead of a colon; expected mtu: 1400",
    "meshes:\n\thome:\n\t\tadvertiseRoutes: true": "2: .*tab.*spaces",
    "```yaml\nname: paris\n```": "1: .*```",
    "restartGrace: 1:30": "1: restartGrace: .*write 1m30s or 1h30m",
    "restartGrace: 90 mnt": "1: restartGrace: .*unit 'mnt'",
    "ListenPort: 51820": "1: .*did you mean wireguardPort",
    "exit-node: athens": "1: .*did you mean exitUse to use an exit node, or exitOffer",
    "advertise-routes: [2001:db8:7::/48]": r"1: .*did you mean advertise\?",
    "advertise_routes: true": r"1: .*did you mean advertiseRoutes\?",
    "gossipPort: 51,800": "1: gossipPort: .*did you mean 51800",
    "gossipPort: 51.800": "1: gossipPort: .*did you mean 51800",
    "advertiseRoutes: 1": "1: advertiseRoutes: .*did you mean true",
    "mtu:": "1: mtu: is empty .leave the line out",
    "name: 🐻": "1: name: is '🐻'",
    "name: paris_1": "1: name: .*did you mean paris-1",
    "meshes:\n  my mesh: {acceptDefaults: true}": "2: meshes.'my mesh': .*did you mean my-mesh",
    "meshes:\n  Home: {}\n  home: {}": "3: meshes.home: is set twice; the first is on line 2",
    "postUp: /bin/a x; /bin/b": "1: postUp: holds ;.*list of commands",
    "postUp: /bin/a 2>/dev/null": "1: postUp: holds 2>/dev/null.*shell",
    "postUp: /bin/a $SMEG_MESH": r"1: postUp: holds \$SMEG_MESH.*shell",
}


def error_of(text: str) -> str:
    with pytest.raises(LocalError) as refused:
        parse(text, "file")
    return refused.value.problem.message


@pytest.mark.parametrize("text", SAME)
def test_a_file_means_what_its_clean_form_means(text: str) -> None:
    assert parse(text, "file") == parse(SAME[text], "file")


@pytest.mark.parametrize("text", WRONG)
def test_a_mistake_is_named_with_its_line_and_what_to_write(text: str) -> None:
    message = error_of(text)
    assert "\n" not in message
    with pytest.raises(LocalError, match=f"^file:{WRONG[text]}"):
        parse(text, "file")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be", "utf-32", "cp1252"])
def test_a_file_is_read_in_the_encoding_that_it_was_saved_in(encoding: str) -> None:
    text = "# Büro: Gerät im Serverraum\nname: paris-1\nmtu: 1400\n"
    assert parse(decode(text.encode(encoding)), "file") == parse("name: paris-1\nmtu: 1400", "file")


def test_letters_that_are_no_unicode_are_refused_where_they_matter() -> None:
    text = decode("name: paris\nstateDir: /srv/Büro\n".encode("cp1252"))
    assert "file:2: stateDir: is not saved as UTF-8" in error_of(text)
