"""Decides what a response gets, for every framework."""

import re
from collections.abc import Callable, MutableMapping
from dataclasses import dataclass
from importlib.resources import files
from urllib.parse import quote

from ._allowed import AllowedWrites
from ._client import NO_TICKET, Client, Route
from ._page import Page, find_page, nonce_of
from ._recording import Recording
from ._settings import Settings, logger

SCRIPT_PATH = "/_tidewire/script"
SCRIPT = files("tidewire").joinpath("page.min.js").read_bytes()
SCRIPT_HEADERS = {
    "content-type": "text/javascript; charset=utf-8",
    "content-length": str(len(SCRIPT)),
    "cache-control": "public, max-age=3600",
}
PAUSED = "paused"
MAX_LOGGED_ROUTES = 100

_DIRECTIVE = re.compile(r'([\w-]+)(?:="?(\d*))?')


@dataclass
class Reply:
    """A response. Its headers are found by their names in lower case."""

    status: int
    headers: MutableMapping[str, str]
    body: bytes = b""

    def has(self, header: str, beginning: str) -> bool:
        """Reports whether a header's value begins with a text."""
        return self.headers.get(header, "").lower().startswith(beginning)


class Adapter:
    """What all requests of a middleware share. `cached_option` is its name for `cached_pages`."""

    def __init__(self, settings: Settings, cached_option: str) -> None:
        self.settings = settings
        self.client = Client(settings)
        self.allowed_writes = AllowedWrites()
        self._cached_option = cached_option
        self._shared_routes: set[str] = set()

    def log_shared(self, route: str) -> None:
        """Says once that the pages of a route are left to shared caches."""
        if route not in self._shared_routes and len(self._shared_routes) < MAX_LOGGED_ROUTES:
            self._shared_routes.add(route)
            message = "tidewire: %r is not live, since shared caches may keep it: list it in %s"
            logger.warning(message + " to make it live", route, self._cached_option)


class Exchange:
    """One GET request, from its headers to its response.

    `header` returns a header of the request by its name in lower case. `path` is below `root`.
    """

    def __init__(
        self, adapter: Adapter, header: Callable[[str], str | None], root: str, path: str
    ) -> None:
        live = header("tidewire-live")
        self.recording = Recording()
        self.is_live = live is not None
        self._is_refresh = live == "page"
        self._adapter = adapter
        self._header = header
        self._root = root
        self._path = path

    def request_changes(self) -> dict[str, str | None]:
        """Returns the headers of the request to replace. None removes one."""
        changes: dict[str, str | None] = {}
        referer = self._header("tidewire-referer") if self._is_refresh else None
        if referer:
            changes["referer"] = None if referer == "none" else referer
        encodings = self._header("accept-encoding")
        if encodings and (self._is_refresh or "text/html" in (self._header("accept") or "")):
            # A page in any other compression could not be read.
            readable = [one.strip() for one in encodings.split(",") if "gzip" in one]
            changes["accept-encoding"] = ", ".join(readable) or "identity"
        return changes

    def needs_body(self, reply: Reply) -> bool:
        """Reports whether a response has to go to `finish`. Any other goes to `let_pass`."""
        if self._is_redirect(reply):
            return True
        if not _may_have_ticket(reply):
            return False
        return self.is_live or (_is_html(reply) and bool(self.recording.statements))

    def let_pass(self, reply: Reply) -> None:
        """Keeps caches from answering a live request with a response that has no ticket."""
        if self.is_live and _may_have_ticket(reply):
            _forbid_caching(reply)
        elif self.recording.statements and _may_have_ticket(reply):
            vary = reply.headers.get("vary")
            reply.headers["Vary"] = f"{vary}, Tidewire-Live" if vary else "Tidewire-Live"

    def finish(self, reply: Reply, route: Route) -> None:
        """Adds the ticket and the tags to a complete response. It may wait for Tidewire."""
        if self._is_redirect(reply):
            # The browser would follow a redirect, perhaps to a login on another origin.
            reply.status = 204
            reply.body = b""
            reply.headers["Tidewire-Redirect"] = "1"
            for name in ("location", "content-length", "content-encoding", "transfer-encoding"):
                reply.headers.pop(name, None)
            _forbid_caching(reply)
            return
        encoding = reply.headers.get("content-encoding", "").lower()
        page = find_page(reply.body, encoding) if _is_html(reply) else None
        if page and self._is_left_to_caches(reply):
            self._adapter.log_shared(route.name)
            return
        self.let_pass(reply)
        if not self.recording.statements:
            return
        if page:
            self._add_tags(reply, page, self._page_ticket(route))
        elif self.is_live:
            ticket = self._adapter.client.ticket(self.recording, route, is_page=False)
            reply.headers["Tidewire-Ticket"] = ticket

    def _is_left_to_caches(self, reply: Reply) -> bool:
        if self.is_live or self._path.startswith(self._adapter.settings.cached_pages):
            return False
        return _is_shared(reply.headers.get("cache-control", "").lower())

    def _page_ticket(self, route: Route) -> str:
        ticket = self._adapter.client.ticket(self.recording, route, is_page=True)
        allowed = self._adapter.allowed_writes
        if ticket == NO_TICKET:
            # Nobody has judged this request's writes, which polling would repeat.
            may_poll = self._is_refresh or allowed.has_all(self.recording.writes)
            return NO_TICKET if may_poll else PAUSED
        if ticket != PAUSED:
            for sql in self.recording.writes:
                allowed.add(sql)
        return ticket

    def _add_tags(self, reply: Reply, page: Page, ticket: str) -> None:
        headers = reply.headers
        # The root may come from a proxy's header. With two leading slashes it would name a host.
        script_url = "/" + quote(self._root.rstrip("/") + SCRIPT_PATH, errors="replace").lstrip("/")
        nonce = nonce_of(headers.get("content-security-policy", ""))
        nonce = nonce or nonce_of(headers.get("content-security-policy-report-only", ""))
        reply.body = page.with_tags(script_url, nonce, ticket, self._adapter.settings.public_url)
        if "content-length" in headers:
            headers["Content-Length"] = str(len(reply.body))
        if self._header("sec-fetch-mode") != "navigate":
            headers["Tidewire-Ticket"] = ticket

    def _is_redirect(self, reply: Reply) -> bool:
        return self._is_refresh and reply.status in (301, 302, 303, 307, 308)


def _may_have_ticket(reply: Reply) -> bool:
    """Is false for a rejected request, whose ticket would show when a forbidden row changes."""
    is_success = (200 <= reply.status < 300 and reply.status != 207) or reply.status == 304
    is_file = reply.has("content-disposition", "attachment")
    return is_success and not is_file and not reply.has("content-type", "text/event-stream")


def _is_html(reply: Reply) -> bool:
    return reply.status == 200 and reply.has("content-type", "text/html")


def _is_shared(cache_control: str) -> bool:
    """Reports whether a Cache-Control invites shared caches to keep a response for some time."""
    directives: dict[str, str] = dict(_DIRECTIVE.findall(cache_control))
    if not directives.keys().isdisjoint(("private", "no-cache", "no-store")):
        return False
    public_age = directives.get("max-age", "") if "public" in directives else ""
    return bool(directives.get("s-maxage", public_age).strip("0"))


def _forbid_caching(reply: Reply) -> None:
    reply.headers["Cache-Control"] = "no-store"
    for name in list(reply.headers):
        if name.lower().endswith(("cdn-cache-control", "surrogate-control")):
            del reply.headers[name]
