"""The part of `test_port_mapping.py` that runs on the host behind the router."""

from smeg.client.codes.code_offering import offer_token, request_port_mapping
from smeg.documents.endpoints import Endpoint


def offer_code(port: int) -> Endpoint | None:
    """Offers an invitation code for five seconds. Returns the endpoint that the router has opened for it."""
    offer_token("smeg1.token", 5.0, port)
    return request_port_mapping(port)
