"""The middleware for FastAPI, Starlette and other ASGI applications."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, MutableMapping
from typing import Any

from ._client import Route
from ._exchange import SCRIPT, SCRIPT_HEADERS, SCRIPT_PATH, Adapter, Exchange, Reply
from ._page import MAX_PAGE_BYTES
from ._recording import current
from ._settings import Settings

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
    `cached_pages` lists prefixes of pages that are live although shared caches may keep them. A
    refresh never changes `session_cookie`.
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
        exchange = Exchange(self._adapter, headers.get, root, path)
        scope["headers"] = _change(scope["headers"], exchange.request_changes())
        if exchange.is_live and f"{self._session_cookie}=" in headers.get("cookie", ""):
            send = _without_cookie(send, self._session_cookie)
        token = current.set(exchange.recording)
        try:
            await self._app(scope, receive, _Response(exchange, scope, send).send)
        finally:
            current.reset(token)


class _Response:
    """Holds a response back until it is complete, unless it needs no ticket or is a stream."""

    def __init__(self, exchange: Exchange, scope: Scope, send: Send) -> None:
        self._exchange = exchange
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
            if self._is_file() or not self._exchange.needs_body(self._reply):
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
        self._exchange.let_pass(self._reply)
        for message in (_start_of(start, self._reply), *parts):
            await self._send(message)

    async def _finish(self) -> None:
        start, *parts = self._held
        self._held = []
        self._reply.body = b"".join(part.get("body", b"") for part in parts)
        route = _route_of(self._scope, self._root)
        await asyncio.to_thread(self._exchange.finish, self._reply, route)
        await self._send(_start_of(start, self._reply))
        await self._send({"type": "http.response.body", "body": self._reply.body})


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


def _without_cookie(send: Send, name: str) -> Send:
    """Returns a `send` that does not set a cookie. Starlette keeps the whole session in one."""
    prefix = f"{name}=".encode()

    async def send_without(message: Message) -> None:
        if message["type"] == "http.response.start":
            message["headers"] = [
                (header, value)
                for header, value in message["headers"]
                if not (header.lower() == b"set-cookie" and value.startswith(prefix))
            ]
        await send(message)

    return send_without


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
