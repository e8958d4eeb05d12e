"""A third party's OpenID provider in a thread. Tests can make it misbehave."""

import logging
import secrets
import warnings
from copy import copy
from operator import attrgetter
from threading import Thread

import flask
from authlib.oauth2 import OAuth2Request
from authlib.oidc.core import OpenIDCode
from joserfc import jwt
from werkzeug.serving import make_server

from smeg.util.replacing import replace

with warnings.catch_warnings(record=True):  # It uses deprecated parts of Authlib.
    warnings.simplefilter("ignore")
    import oidc_provider_mock


def adapt_to_authlib(patch):
    """The provider was written for an older server side of Authlib. smeg-sso uses only the client side."""
    for name in ("redirect_uri", "data"):
        patch.setattr(OAuth2Request, name, property(attrgetter(f"payload.{name}")), raising=False)
    register = OpenIDCode.__call__

    def register_unless_refresh(extension, grant):
        if grant.GRANT_TYPE != "refresh_token":
            register(extension, grant)

    patch.setattr(OpenIDCode, "__call__", register_unless_refresh)


class MockProvider:
    def __init__(self, redirect_uri, stack):
        logging.getLogger("werkzeug").setLevel(logging.WARNING)
        app = oidc_provider_mock.app(require_client_registration=True, require_nonce=True)
        app.after_request(self._alter)
        self.server = make_server("127.0.0.1", 0, app)
        self.issuer = f"http://localhost:{self.server.port}"
        self.reset()
        self._admin = app.test_client()
        self.client = self.with_client(redirect_uri).client
        Thread(target=self.server.serve_forever, daemon=True).start()
        stack.callback(self.server.shutdown)

    def with_client(self, redirect_uri):
        """The same provider, for another service."""
        other = copy(self)
        other.client = self._admin.post("/oauth2/clients", json={"redirect_uris": [redirect_uri]}).json
        return other

    def form(self, page, name):
        return page.url, {"sub": name}

    def reset(self):
        self.id_claims, self.signing_key, self.rotates = {}, None, False
        self.answers = {}
        """By path: the JSON and the status that replace the real ones."""
        self.errors = {}
        """The same for a refresh, by subject."""
        self.refusal = None
        """The same for `invalid_grant`."""
        self.needs_consent = self._has_consent = False

    def set(self, subject, **claims):
        assert self._admin.put(f"/users/{subject}", json={"preferred_username": subject, **claims}).status_code == 204

    def revoke(self, subject):
        assert self._admin.post(f"/users/{subject}/revoke-tokens").status_code == 204

    def _alter(self, response):
        if flask.request.path in self.answers:
            return flask.make_response(self.answers[flask.request.path])
        if flask.request.path == "/oauth2/authorize":
            self._has_consent = flask.request.args.get("prompt") == "consent"
        if flask.request.path != "/oauth2/token":
            return response
        if response.status_code != 200:
            is_replaced = self.refusal and response.json["error"] == "invalid_grant"
            return flask.make_response(self.refusal) if is_replaced else response
        storage, answer = flask.g.oidc_provider_mock_storage, response.json
        if (old := flask.request.form.get("refresh_token")) and storage.get_refresh_token(old).user_id in self.errors:
            return flask.make_response(self.errors[storage.get_refresh_token(old).user_id])
        if self.needs_consent and not (old or self._has_consent):
            del answer["refresh_token"]
        if "id_token" in answer and (self.id_claims or self.signing_key):
            key = storage.jwk
            token = jwt.decode(answer["id_token"], key)
            answer["id_token"] = jwt.encode(token.header, token.claims | self.id_claims, self.signing_key or key)
        if self.rotates and old:
            answer["refresh_token"] = secrets.token_urlsafe()
            storage.store_refresh_token(replace(storage.get_refresh_token(old), token=answer["refresh_token"]))
            storage.remove_refresh_token(old)
        return flask.jsonify(answer)
