"""Finds the host's CA certificates. The Python of a release and `requests` would each look elsewhere."""

import os

from smeg.errors import LocalError

_BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "/etc/ssl/cert.pem",
)  # fmt: skip


def ca_bundle() -> str:
    """The path of a PEM file. Raises `LocalError`."""
    if found := os.environ.get("SSL_CERT_FILE") or next(filter(os.path.isfile, _BUNDLES), None):
        return found
    hint = "install the package ca-certificates, or set SSL_CERT_FILE"
    raise LocalError("no-ca-certificates", "this host has no CA certificates, so it cannot verify HTTPS", hint)
