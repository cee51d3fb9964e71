"""Decides what a response gets, for every framework."""

import re
from collections.abc import Callable, MutableMapping
from dataclasses import dataclass
from functools import cached_property
from importlib.resources import files
from urllib.parse import quote, unquote_plus

from ._allowed import AllowedWrites
from ._client import NO_TICKET, Answer, Client, Route
from ._late import LateActions, LateMemory
from ._page import Page, find_page, nonce_of
from ._recording import Recording
from ._session import Change, Kind, judge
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

    @cached_property
    def page(self) -> Page | None:
        """The page in the body, which has to be complete by now."""
        encoding = self.headers.get("content-encoding", "").lower()
        return find_page(self.body, encoding) if _is_html(self) else None


class Adapter:
    """What all requests of a middleware share. `cached_option` is its name for `cached_pages`."""

    def __init__(self, settings: Settings, cached_option: str) -> None:
        self.settings = settings
        self.client = Client(settings)
        self.allowed_writes = AllowedWrites()
        self.late_memory = LateMemory()
        self._cached_option = cached_option
        self._shared_routes: set[str] = set()

    def log_shared(self, route: str) -> None:
        """Says once that the pages of a route are left to shared caches."""
        if route not in self._shared_routes and len(self._shared_routes) < MAX_LOGGED_ROUTES:
            self._shared_routes.add(route)
            message = "tidewire: %r is not live, since shared caches may keep it: list it in %s"
            logger.warning(message + " to make it live", route, self._cached_option)


class Exchange:
    """One GET request, from its headers to its end.

    `header` returns a header of the request by its name in lower case. `path` is below `root` and
    decoded, while `query` is as it was sent.
    """

    def __init__(
        self,
        adapter: Adapter,
        header: Callable[[str], str | None],
        root: str,
        path: str,
        query: str,
    ) -> None:
        live = header("tidewire-live")
        self.recording = Recording()
        self.kind: Kind = "load" if live is None else "refresh" if live == "page" else "json"
        self._is_live = live is not None
        self._is_refresh = live == "page"
        self._adapter = adapter
        self._header = header
        self._root = root
        self._path = path
        self._query = query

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

    def judge_session(self, change: Change, reply: Reply | None) -> bool:
        """Notes whether a session's change has used a secret, and reports whether to save it."""
        page = reply.page if reply else None
        address = f"{self._root.rstrip('/')}{self._path}?{unquote_plus(self._query)}"
        verdict = judge(change, self.kind, address, page.markup if page else b"")
        if verdict.has_secret:
            self.recording.act("secret")
        return verdict.saves

    def needs_body(self, reply: Reply, *, changes_session: bool = False) -> bool:
        """Reports whether a response has to go to `finish`. Any other goes to `let_pass`."""
        if self._is_redirect(reply):
            return True
        if not _may_have_ticket(reply):
            return False
        may_need_tags = changes_session or not self.recording.is_empty()
        return self._is_live or (_is_html(reply) and may_need_tags)

    def let_pass(self, reply: Reply) -> None:
        """Keeps caches from answering a live request with a response that has no ticket."""
        if self._is_live and _may_have_ticket(reply):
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
        page = reply.page
        if page and self._is_left_to_caches(reply):
            self._adapter.log_shared(route.name)
            return
        if not page and not self._is_live:
            self.let_pass(reply)
            return
        late = self._seal(route)
        self.let_pass(reply)
        if page and not self.recording.is_empty():
            answer = self._page_answer(route)
            if answer.ticket not in (NO_TICKET, PAUSED):
                late.report_for(answer.ticket)
            self._add_tags(reply, page, answer)
        elif self.recording.statements:
            answer = self._adapter.client.ask(self.recording, route, is_page=False)
            reply.headers["Tidewire-Ticket"] = answer.ticket

    def _seal(self, route: Route) -> LateActions:
        """Completes the recording with its route's late actions, and returns this request's own."""
        memory = self._adapter.late_memory
        for action in memory.of(route):
            self.recording.act(action)
        late = LateActions(memory, self._adapter.client, route, self.recording)
        self.recording.seal(late.add)
        return late

    def _is_left_to_caches(self, reply: Reply) -> bool:
        if self._is_live or self._path.startswith(self._adapter.settings.cached_pages):
            return False
        return _is_shared(reply.headers.get("cache-control", "").lower())

    def _page_answer(self, route: Route) -> Answer:
        answer = self._adapter.client.ask(self.recording, route, is_page=True)
        if self.recording.effect:
            return Answer(PAUSED)  # Tidewire may be down, or of a release that knows no effects.
        allowed = self._adapter.allowed_writes
        if answer.ticket == NO_TICKET:
            # Nobody has judged this request's writes, which polling would repeat.
            may_poll = self._is_refresh or allowed.has_all(self.recording.writes)
            return Answer(NO_TICKET if may_poll else PAUSED)
        if answer.ticket != PAUSED:
            for sql in self.recording.writes:
                allowed.add(sql)
        return answer

    def _add_tags(self, reply: Reply, page: Page, answer: Answer) -> None:
        headers = reply.headers
        # The root may come from a proxy's header. With two leading slashes it would name a host.
        script_url = "/" + quote(self._root.rstrip("/") + SCRIPT_PATH, errors="replace").lstrip("/")
        nonce = nonce_of(headers.get("content-security-policy", ""))
        nonce = nonce or nonce_of(headers.get("content-security-policy-report-only", ""))
        public_url = self._adapter.settings.public_url
        reply.body = page.with_tags(script_url, nonce, answer.ticket, public_url, answer.watch)
        if "content-length" in headers:
            headers["Content-Length"] = str(len(reply.body))
        if self.recording.effect:
            headers["Tidewire-Acted"] = self.recording.effect
        if self._header("sec-fetch-mode") != "navigate":
            headers["Tidewire-Ticket"] = answer.ticket
            if answer.watch:
                headers["Tidewire-Watch"] = answer.watch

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
