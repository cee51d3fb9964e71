"""Decides what a response gets, for every framework."""

from collections.abc import Iterable, MutableMapping
from dataclasses import dataclass

from ._client import NO_TICKET, SCRIPT_SECONDS, Client
from ._page import find_page
from ._recording import Recording

SCRIPT_PATH = "/_tidewire.js"
PAUSED = "paused"


@dataclass
class Reply:
    """A response. Its headers are found by their names in lower case."""

    status: int
    headers: MutableMapping[str, str]
    body: bytes = b""

    def has(self, header: str, beginning: str) -> bool:
        """Reports whether a header's value begins with a text."""
        return self.headers.get(header, "").lower().startswith(beginning)


def prefixes_of(skip: Iterable[str]) -> tuple[str, ...]:
    """Returns the option skip as `str.startswith` takes it."""
    prefixes = tuple(skip)
    if isinstance(skip, str) or not all(str(prefix).startswith("/") for prefix in prefixes):
        raise ValueError(f"Tidewire's skip is {skip!r}: use a list of paths, such as ['/reports/']")
    return prefixes


def script_reply(client: Client) -> Reply:
    """Returns the response for the page's script. It may wait for Tidewire."""
    script = client.script()
    if script is None:
        return Reply(503, {"content-type": "text/plain", "cache-control": "no-store"})
    caching = f"public, max-age={SCRIPT_SECONDS}"
    kind = "text/javascript; charset=utf-8"
    return Reply(200, {"content-type": kind, "cache-control": caching}, script)


class Exchange:
    """One GET request, from its headers to its response."""

    def __init__(self, client: Client, live_header: str | None, root: str) -> None:
        self.recording = Recording()
        self.is_live = live_header is not None
        self._is_refresh = live_header == "page"
        self._client = client
        self._script_url = root.rstrip("/") + SCRIPT_PATH

    def request_changes(self, accept: str, encodings: str) -> dict[str, str | None]:
        """Returns the headers of the request to replace. None removes one."""
        changes: dict[str, str | None] = {}
        if self._is_refresh:
            changes = {"if-none-match": None, "if-modified-since": None}
        if encodings and (self._is_refresh or "text/html" in accept):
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

    def finish(self, reply: Reply, route: str) -> None:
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
        self.let_pass(reply)
        encoding = reply.headers.get("content-encoding", "").lower()
        page = find_page(reply.body, encoding) if _is_html(reply) else None
        if not self.recording.statements or not (page or self.is_live):
            return
        ticket = self._client.ticket(self.recording, route, is_page=page is not None)
        if ticket == NO_TICKET and not self.is_live and self.recording.has_write:
            ticket = PAUSED  # Nobody has judged that write, which polling would repeat.
        reply.headers["Tidewire-Ticket"] = ticket
        if page:
            policy = reply.headers.get("content-security-policy", "")
            reply.body = page.with_tags(self._script_url, policy, ticket, self._client.public_url)
            if "content-length" in reply.headers:
                reply.headers["Content-Length"] = str(len(reply.body))

    def _is_redirect(self, reply: Reply) -> bool:
        return self._is_refresh and reply.status in (301, 302, 303, 307, 308)


def _may_have_ticket(reply: Reply) -> bool:
    """Is false for a rejected request, whose ticket would show when a forbidden row changes."""
    is_success = 200 <= reply.status < 300 or reply.status == 304
    is_file = reply.has("content-disposition", "attachment")
    return is_success and not is_file and not reply.has("content-type", "text/event-stream")


def _is_html(reply: Reply) -> bool:
    return reply.status == 200 and reply.has("content-type", "text/html")


def _forbid_caching(reply: Reply) -> None:
    reply.headers["Cache-Control"] = "no-store"
    for name in list(reply.headers):
        if name.lower().endswith(("cdn-cache-control", "surrogate-control")):
            del reply.headers[name]
