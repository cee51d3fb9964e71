"""The middleware for FastAPI, Starlette and other ASGI applications."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, MutableMapping
from typing import Any

from ._client import Route
from ._exchange import SCRIPT, SCRIPT_HEADERS, SCRIPT_PATH, Adapter, Exchange, Reply
from ._page import MAX_PAGE_BYTES
from ._recording import current
from ._settings import Settings
from ._starlette_session import keeps_cookie

Scope = MutableMapping[str, Any]
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
App = Callable[[Scope, Receive, Send], Awaitable[None]]
RawHeaders = list[tuple[bytes, bytes]]


class ASGIMiddleware:
    """Makes pages and JSON endpoints live. It has to enclose all other middleware.

    `url`, `key`, `public_url` and `enabled` default to TIDEWIRE_URL, TIDEWIRE_KEY,
    TIDEWIRE_PUBLIC_URL and TIDEWIRE_ENABLED. Unless it is enabled, the middleware leaves the
    requests of Starlette's TestClient alone. `skip` lists prefixes of paths to leave alone, and
    `cached_pages` lists prefixes of pages that are live although shared caches may keep them.
    `session_cookie` names the cookie of Starlette's SessionMiddleware.
    """

    def __init__(
        self,
        app: App,
        *,
        url: str | None = None,
        key: str | None = None,
        public_url: str | None = None,
        enabled: bool | None = None,
        skip: Iterable[str] = (),
        cached_pages: Iterable[str] = (),
        session_cookie: str = "session",
    ) -> None:
        self._app = app
        self._settings = Settings(
            url=url,
            key=key,
            public_url=public_url,
            enabled=enabled,
            skip=skip,
            cached_pages=cached_pages,
        )
        self._adapter = Adapter(self._settings, "cached_pages")
        self._session_cookie = session_cookie

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http" or scope["method"] != "GET":
            return await self._app(scope, receive, send)
        host, _ = scope.get("client") or ("", 0)
        if not self._settings.is_on(is_test=host == "testclient"):
            return await self._app(scope, receive, send)
        root = scope.get("root_path", "")
        path = scope["path"].removeprefix(root.rstrip("/"))
        if path == SCRIPT_PATH:
            reply = Reply(200, SCRIPT_HEADERS, SCRIPT)
            await send(_start_of({"type": "http.response.start"}, reply))
            return await send({"type": "http.response.body", "body": reply.body})
        if path.startswith(self._settings.skip):
            return await self._app(scope, receive, send)

        headers = _decode(scope["headers"])
        query = scope.get("query_string", b"").decode(errors="replace")
        exchange = Exchange(self._adapter, headers.get, root, path, query)
        scope["headers"] = _change(scope["headers"], exchange.request_changes())
        response = _Response(exchange, scope, send, self._session_cookie)
        token = current.set(exchange.recording)
        try:
            await self._app(scope, receive, response.send)
        finally:
            current.reset(token)
            exchange.recording.end()


class _Response:
    """Holds a response back until it is complete, unless it needs no ticket or is a stream."""

    def __init__(self, exchange: Exchange, scope: Scope, send: Send, session_cookie: str) -> None:
        self._exchange = exchange
        self._session_prefix = f"{session_cookie}=".encode()
        self._scope = scope
        self._root = scope.get("root_path", "")  # Each Mount adds to this while it routes.
        self._send = send
        self._reply = Reply(0, {})
        self._held: list[Message] = []  # The start and parts of the body, or nothing.

    async def send(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            message["headers"] = list(message.get("headers", ()))
            self._reply = Reply(message["status"], _decode(message["headers"]))
            self._held = [message]
            changes_session = any(map(self._sets_session, message["headers"]))
            needs_body = self._exchange.needs_body(self._reply, changes_session=changes_session)
            if self._is_file() or not needs_body:
                await self._let_pass()
        elif not self._held:
            await self._send(message)
        else:
            self._held.append(message)
            if message["type"] == "http.response.body" and not message.get("more_body"):
                await self._finish()
            elif message["type"] != "http.response.body" or self._is_stream():
                await self._let_pass()

    def _is_file(self) -> bool:
        length = self._reply.headers.get("content-length", "")
        is_large = length.isdecimal() and int(length) > MAX_PAGE_BYTES
        return is_large or self._reply.has("accept-ranges", "bytes")

    def _is_stream(self) -> bool:
        """Reports whether a body that is not complete yet may go on for long.

        Starlette's `@app.middleware` sends every body in parts, but keeps its length. Compression
        outside of that drops the length, and makes at most two parts before the last one.
        """
        if "content-length" in self._reply.headers:
            return False
        return "content-encoding" not in self._reply.headers or len(self._held[1:]) > 2

    async def _let_pass(self) -> None:
        start, *parts = self._held
        self._held = []
        if self._exchange.kind != "load":
            self._settle_session(start)
        self._exchange.let_pass(self._reply)
        self._exchange.recording.end()
        for message in (_start_of(start, self._reply), *parts):
            await self._send(message)

    async def _finish(self) -> None:
        start, *parts = self._held
        self._held = []
        self._reply.body = b"".join(part.get("body", b"") for part in parts)
        await asyncio.to_thread(self._complete, start)
        await self._send(_start_of(start, self._reply))
        await self._send({"type": "http.response.body", "body": self._reply.body})

    def _complete(self, start: Message) -> None:
        self._settle_session(start)
        self._exchange.finish(self._reply, _route_of(self._scope, self._root))

    def _sets_session(self, header: tuple[bytes, bytes]) -> bool:
        name, value = header
        return name.lower() == b"set-cookie" and value.startswith(self._session_prefix)

    def _settle_session(self, start: Message) -> None:
        """Judges the session's cookie, and removes it from the response unless it is saved."""
        lines = [header[1] for header in start["headers"] if self._sets_session(header)]
        if not lines:
            return
        sent = b";".join(value for name, value in self._scope["headers"] if name == b"cookie")
        old = _cookie_in(sent, self._session_prefix)
        new = _cookie_in(lines[-1], self._session_prefix)
        if not keeps_cookie(self._exchange, self._reply, old, new):
            start["headers"] = [pair for pair in start["headers"] if not self._sets_session(pair)]
            self._reply.headers = _decode(start["headers"])


def _route_of(scope: Scope, root: str) -> Route:
    """Returns the template of FastAPI's matched route, with the paths of the mounts around it.

    The scope has those paths with the request's values. So below a mount that has a parameter, the
    result is the request's path.
    """
    route: Any = scope.get("route")
    if not hasattr(route, "methods") or scope["path_params"].keys() - route.param_convertors:
        return Route(scope["path"], is_template=False)
    mounts = scope.get("root_path", "").removeprefix(root)
    return Route(mounts + route.path_format, is_template=True)


def _cookie_in(header: bytes, prefix: bytes) -> str:
    """Returns the last value after a prefix such as `session=`, as Starlette does, or nothing."""
    pairs = [pair.strip() for pair in header.split(b";")]
    values = [pair.removeprefix(prefix) for pair in pairs if pair.startswith(prefix)]
    return values[-1].decode("latin-1") if values else ""


def _decode(raw: RawHeaders) -> dict[str, str]:
    headers: dict[str, str] = {}
    for raw_name, raw_value in raw:
        name = raw_name.decode("latin-1").lower()
        value = raw_value.decode("latin-1")
        headers[name] = f"{headers[name]}, {value}" if name in headers else value
    return headers


def _change(raw: RawHeaders, changes: dict[str, str | None]) -> RawHeaders:
    """Returns headers with some replaced or removed. The others keep their separate lines."""
    kept = [pair for pair in raw if pair[0].decode("latin-1").lower() not in changes]
    added = [(name, value) for name, value in changes.items() if value is not None]
    return kept + [(name.encode(), value.encode("latin-1")) for name, value in added]


def _start_of(start: Message, reply: Reply) -> Message:
    """Returns the first message of a response, with the status and the headers of a reply."""
    raw = start.get("headers", [])
    before = _decode(raw)
    after = {name.lower(): value for name, value in reply.headers.items()}
    changed = [name for name in before | after if before.get(name) != after.get(name)]
    headers = _change(raw, {name: after.get(name) for name in changed})
    return {**start, "status": reply.status, "headers": headers}
