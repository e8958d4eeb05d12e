"""Asks for the page of `serve_name`, and tells a refusal by the access rules from a broken tunnel."""

from ipaddress import ip_address

from tests.helpers.nodes import GENEROUS

PORT = 8000


def fetch(host, address, port=PORT):
    """The page, or `refused` if the connection is rejected. A tunnel that does not work gives neither."""
    url = f"http://[{address}]:{port}/" if ip_address(address).version == 6 else f"http://{address}:{port}/"
    done = host.run(["curl", "-gsSvm2", "--noproxy", "*", url], check=False, timeout=GENEROUS)
    return "refused" if "Connection refused" in done.stderr else done.stdout
