"""Builds the service's pages as element trees, so that every name stays text. They need no scripts."""

from base64 import b64encode
from collections.abc import Iterator, Mapping, Sequence
from io import BytesIO
from xml.etree.ElementTree import Element, tostring
from zipfile import ZipFile

from smeg.api.qr import svg
from smeg.client.devices import NewFiles
from smeg.client.guests import destination_text
from smeg.commands.owners import OwnedMachine
from smeg.errors import Problem
from smeg.model.settings.owners import ordinary_tags
from smeg.problems.clock_check import utc_text
from smeg.sso.people import Person
from smeg.util.dns_labels import readable

_SCAN = "In the app, tap +, and scan each QR code. If this page is on the same phone, import the download instead."
_IMPORT = "In the app, choose “Import tunnel(s) from file”, and open the download."
_APPS = {
    "iPhone or iPad": ("https://apps.apple.com/app/wireguard/id1441195209", _SCAN),
    "Android": ("https://play.google.com/store/apps/details?id=com.wireguard.android", _SCAN),
    "Mac": ("https://apps.apple.com/app/wireguard/id1451685025", _IMPORT),
    "Windows": ("https://www.wireguard.com/install/", _IMPORT),
}
_AFTER_EXPIRY = "If your access has expired, sign in here again. If this page does not open, turn the tunnel off first."


def _h(tag: str, *children: Element | str, **attributes: str) -> Element:
    """An HTML element with either a text or other elements. Write `class_` and `for_` for Python's keywords."""
    element = Element(tag, {name.rstrip("_"): value for name, value in attributes.items()})
    element.text = "".join(child for child in children if isinstance(child, str))
    element.extend(child for child in children if isinstance(child, Element))
    return element


def _page(title: str, *content: Element) -> str:
    head = _h(
        "head",
        _h("meta", name="viewport", content="width=device-width, initial-scale=1"),
        _h("title", f"{title} - smegmesh"),
        _h("link", rel="stylesheet", href="/style.css"),
        _h("link", rel="icon", href="data:,"),
    )
    body = _h("body", _h("header", "smegmesh"), _h("main", _h("h1", title), *content))
    return "<!doctype html>" + tostring(_h("html", head, body, lang="en"), encoding="unicode", method="html")


def _form(action: str, csrf: str, *fields: Element) -> Element:
    return _h("form", _h("input", type="hidden", name="csrf", value=csrf), *fields, method="post", action=action)


def _back() -> Element:
    return _h("p", _h("a", "Your machines", href="/"))


def welcome() -> str:
    text = "Sign in to add a phone or a computer, to extend your access, or to remove a lost machine."
    return _page("Join the network", _h("p", text), _h("a", "Sign in", href="/sign-in", class_="button"))


def problem(found: Problem) -> str:
    sentences = (_h("p", f"{text[0].upper()}{text[1:]}.") for text in (found.message, found.hint) if text)
    return _page("That did not work", _h("div", *sentences, role="alert"), _h("p", _h("a", "Start page", href="/")))


def code(letters: str, url: str) -> str:
    warning = "Never give this code to anybody. If somebody else has sent you this link, close the page."
    return _page(
        "Your code",
        _h("p", f"Type it into the terminal in which you ran smeg-cli up {url}. It works once, within ten minutes."),
        _h("p", f"{letters[:4]}-{letters[4:]}", id="code"),
        _h("p", warning, class_="warning"),
        _back(),
    )


def machines(person: Person, owned: Sequence[OwnedMachine], command: str, csrf: str) -> str:
    """The page of a person who has signed in: her machines, and how to add one."""
    renewal = "while your account is valid" if person.refresh_token else "only when you sign in"
    if owned:
        listing = _h("ul", *(_machine(each, csrf) for each in owned))
    else:
        listing = _h("p", "You have no machines yet.")
    has_device = any(each["device"] for each in owned)
    expiry_hint = [_h("p", _AFTER_EXPIRY)] if has_device else []

    name = _h("input", id="name", name="name", required="", maxlength="20", placeholder="phone")
    return _page(
        "Your machines",
        _h("p", f"You are signed in as {person.name}. Your access is extended {renewal}."),
        listing,
        *expiry_hint,
        _h("h2", "Add a phone, a Mac or a Windows PC"),
        _form("/devices", csrf, _h("label", "Device name", for_="name"), name, _h("button", "Add")),
        _h("h2", "Add a Linux machine"),
        _h("p", "Install smegmesh there, and run:"),
        _h("pre", f"sudo {command}"),
        _form("/sign-out", csrf, _h("button", "Sign out", class_="plain")),
    )


def _machine(machine: OwnedMachine, csrf: str) -> Element:
    name = readable(machine["name"])
    tags = readable(", ".join(ordinary_tags(machine["tags"])))
    end = f"until {utc_text(machine['ends'])}" if machine["ends"] else "permanent"
    kind = "WireGuard app" if machine["device"] else "Linux"
    facts = " · ".join(filter(None, (kind, tags, end)))

    chosen = _h("input", type="hidden", name="id", value=machine["id"])
    button = _h("button", f"Remove {name}")
    removal = _h("details", _h("summary", "Remove…"), _form("/remove", csrf, chosen, button))
    return _h("li", _h("div", _h("strong", name), _h("small", facts)), removal)


def device(files: NewFiles) -> str:
    """The page with a new device's WireGuard configuration, and with its spare: a fallback via another peer."""
    main = files["file_name"].removesuffix(".conf")
    texts = {files["file_name"]: files["configuration"]}
    for_both_tunnels = []
    if "spare_configuration" in files:
        texts[files["spare_file_name"]] = files["spare_configuration"]
        spare = files["spare_file_name"].removesuffix(".conf")
        for_both_tunnels = [
            _h("p", f"Import both tunnels now. If “{main}” stops working, switch to “{spare}”. Use one at a time."),
            _download(f"{main}.zip", "application/zip", _zipped(texts), class_="button"),
        ]
    return _page(
        f"{files['name']} was added",
        _h("p", "Keep this page secret: it contains the private key, and is shown only once.", class_="warning"),
        *for_both_tunnels,
        *(_steps(system, link, how, main) for system, (link, how) in _APPS.items()),
        *(part for name, text in texts.items() for part in _tunnel(name, text)),
        *(_h("p", f"You can reach {destination_text(each)}.") for each in files["destinations"]),
        _h("p", _AFTER_EXPIRY),
        *(_h("p", f"For your admin: {each}.") for each in files["warnings"]),
        _back(),
    )


def _steps(system: str, link: str, how_to_import: str, tunnel: str) -> Element:
    install = _h("a", "Install the WireGuard app.", href=link, target="_blank", rel="noreferrer")
    steps = (_h("li", step) for step in (install, how_to_import, f"Turn on the tunnel “{tunnel}”."))
    return _h("details", _h("summary", system), _h("ol", *steps), class_="steps")


def _tunnel(file: str, text: str) -> Iterator[Element]:
    name = file.removesuffix(".conf")
    yield _h("h2", f"Tunnel {name}")
    if picture := svg(text):
        yield _h("img", src=_data_url("image/svg+xml", picture.encode()), alt=f"QR code of {name}")
    yield _download(file, "application/octet-stream", text.encode())


def _download(file: str, kind: str, data: bytes, **attributes: str) -> Element:
    return _h("p", _h("a", f"Download {file}", href=_data_url(kind, data), download=file, **attributes))


def _zipped(texts: Mapping[str, str]) -> bytes:
    buffer = BytesIO()
    with ZipFile(buffer, "w") as archive:
        for name, text in texts.items():
            archive.writestr(name, text)
    return buffer.getvalue()


def _data_url(kind: str, data: bytes) -> str:
    return f"data:{kind};base64,{b64encode(data).decode()}"
