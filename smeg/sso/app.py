"""Handles the service's few pages, and the request of `smeg-cli up URL`."""

import re
import time
from collections.abc import Callable
from importlib import resources
from secrets import compare_digest
from urllib.parse import parse_qsl

import msgspec
from starlette.applications import Starlette
from starlette.responses import HTMLResponse, JSONResponse, RedirectResponse, Response

from smeg.client.accepted_domains import up_command
from smeg.commands.sign_on import JOIN_PATH, LINK_PATH, SERVICE_NAME, JoinRequest, challenge_of
from smeg.errors import LocalError, Problem, SmegError, suppress_codes
from smeg.sso import pages
from smeg.sso.accounts import Accounts
from smeg.sso.guard import Guard, Visit, problem_page, public_problem
from smeg.sso.provider import Attempt
from smeg.sso.sessions import LIFETIME, Expiring, PendingSignIn, Session, Sessions
from smeg.sso.settings import CALLBACK_PATH, Settings

# No other host can set a cookie with this prefix, not even one in the same domain.
_SESSION = "__Host-session"
_PENDING = "__Host-sign-in"
_FAILURE = "__Host-failure"


def make_app(settings: Settings, accounts: Accounts, clock: Callable[[], float] = time.monotonic) -> Starlette:
    site = _Site(settings, accounts, clock)
    guard = Guard(settings)
    style = (resources.files("smeg.sso") / "page" / "style.css").read_text()
    routes = [
        guard.route("GET", "/", site.home),
        guard.route("GET", "/style.css", lambda _: Response(style, media_type="text/css")),
        guard.route("GET", "/sign-in", site.begin),
        guard.route("GET", LINK_PATH + "/{challenge}", site.begin),
        guard.route("GET", CALLBACK_PATH, site.callback),
        guard.route("GET", "/failed", site.failure),
        guard.route("GET", "/code", site.code),
        guard.route("POST", "/devices", site.add_device),
        guard.route("POST", "/remove", site.remove),
        guard.route("POST", "/sign-out", site.sign_out),
        guard.route("GET", JOIN_PATH, lambda _: JSONResponse({"service": SERVICE_NAME})),
        guard.route("POST", JOIN_PATH, site.join),
    ]
    app = Starlette(routes=routes)
    app.router.redirect_slashes = False  # Behind a proxy, that would lead to plain HTTP.
    return app


class _Site:
    def __init__(self, settings: Settings, accounts: Accounts, clock: Callable[[], float]) -> None:
        self._url = settings.url
        self._accounts = accounts
        self._pending = Expiring[PendingSignIn](clock)
        self._failures = Expiring[Problem](clock)
        self._sessions = Sessions(clock)

    def home(self, visit: Visit) -> Response:
        with suppress_codes("signed-out"):
            session = self._session(visit)
            person, owned = self._accounts.machines(session.person)
            command = up_command(self._url, self._accounts.leases.domains(person, self._accounts.policy()))
            return HTMLResponse(pages.machines(person, owned, command, session.csrf))
        return HTMLResponse(pages.welcome())

    def begin(self, visit: Visit) -> Response:
        pending = PendingSignIn(Attempt(), visit.request.path_params.get("challenge", ""))
        if not re.fullmatch("([0-9a-f]{32})?", pending.challenge):
            raise LocalError("bad-request", "this link is damaged", "copy exactly what smeg-cli has printed")
        return self._to_provider(visit, pending)

    def _to_provider(self, visit: Visit, pending: PendingSignIn) -> Response:
        url = self._accounts.provider.authorization_url(pending.attempt)
        return _redirect(url, _PENDING, self._pending.add(visit.source, pending))

    def callback(self, visit: Visit) -> Response:
        """Always redirects, so that the provider's code stays out of the browser's history."""
        try:
            session, needs_consent = self._sign_in(visit)
            if needs_consent:
                return self._to_provider(
                    visit, PendingSignIn(Attempt(asks_consent=True), session.challenge, session.person)
                )
        except SmegError as error:
            return _redirect("/failed", _FAILURE, self._failures.add(visit.source, public_problem(error.problem)))
        return _redirect("/code" if session.challenge else "/", _SESSION, self._sessions.add(session.person, session))

    def _sign_in(self, visit: Visit) -> tuple[Session, bool]:
        """The new session, and whether to repeat the sign-in, to get a refresh token."""
        query = visit.request.query_params
        issuer = self._accounts.provider.issuer
        pending = self._pending.get(visit.request.cookies.get(_PENDING, ""), remove=True)
        if pending is None or not _is_equal(query.get("state", ""), pending.attempt.state):
            reason = "this sign-in has expired, or did not begin in this browser"
        elif query.get("iss", issuer) != issuer:
            reason = "the answer is from another provider"
        elif not query.get("code") and pending.person:  # Without consent she is not checked, which `status` reports.
            return Session(pending.person, pending.challenge), False
        elif not query.get("code"):
            reason = f"the provider did not sign you in: {query.get('error', 'it sent no code')[:60]}"
        else:
            person = self._accounts.sign_in(query["code"], pending.attempt)
            return Session(person.id, pending.challenge), person.has_older_token and not pending.attempt.asks_consent
        raise LocalError("sign-in-failed", reason, "open your link again, with cookies enabled")

    def failure(self, visit: Visit) -> Response:
        unknown = Problem("sign-in-failed", "the sign-in has failed", "open your link again, with cookies enabled")
        return problem_page(self._failures.get(visit.request.cookies.get(_FAILURE, "")) or unknown)

    def code(self, visit: Visit) -> Response:
        session = self._session(visit)
        return HTMLResponse(pages.code(session.code, self._url)) if session.challenge else RedirectResponse("/", 303)

    def join(self, visit: Visit) -> Response:
        try:
            request = msgspec.json.decode(visit.body, type=JoinRequest)
        except (ValueError, RecursionError) as error:
            raise LocalError("bad-request", "the request is malformed", "use `smeg-cli up URL`") from error
        person = self._sessions.redeem(challenge_of(request["verifier"]), request["code"])
        return JSONResponse(self._accounts.join(person, request["node"]))

    def add_device(self, visit: Visit) -> Response:
        person, form = self._form(visit)
        files = self._accounts.add_device(person, form.get("name", ""))
        return HTMLResponse(pages.device(files))

    def remove(self, visit: Visit) -> Response:
        person, form = self._form(visit)
        self._accounts.remove(person, form.get("id", ""))
        return RedirectResponse("/", 303)

    def sign_out(self, visit: Visit) -> Response:
        self._form(visit)
        self._sessions.get(visit.request.cookies[_SESSION], remove=True)
        return RedirectResponse("/", 303)

    def _session(self, visit: Visit) -> Session:
        if (session := self._sessions.get(visit.request.cookies.get(_SESSION, ""))) is None:
            raise LocalError("signed-out", "you are no longer signed in", "sign in again")
        return session

    def _form(self, visit: Visit) -> tuple[str, dict[str, str]]:
        """The id of the person, and the fields."""
        session = self._session(visit)
        form = dict(parse_qsl(visit.body.decode(errors="replace")))
        if not _is_equal(form.get("csrf", ""), session.csrf):
            raise LocalError("other-site", "this form does not belong to your sign-in", "reload the page")
        return session.person, form


def _is_equal(given: str, secret: str) -> bool:
    return given.isascii() and compare_digest(given, secret)


def _redirect(url: str, cookie: str, value: str) -> Response:
    response = RedirectResponse(url, 303)
    response.set_cookie(cookie, value, max_age=LIFETIME, secure=True, httponly=True, samesite="lax")
    return response
