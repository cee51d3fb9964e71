"""The middleware for Django, under WSGI and ASGI."""

import asyncio
import re
from collections.abc import Callable
from functools import lru_cache, partial
from typing import Any

from asgiref.sync import iscoroutinefunction, markcoroutinefunction, sync_to_async
from django.conf import settings
from django.core import mail
from django.core.exceptions import MiddlewareNotUsed
from django.http import HttpRequest, HttpResponse, HttpResponseBase
from django.urls import get_script_prefix
from django.utils.regex_helper import normalize

from ._client import Route
from ._django_database import watch_connections
from ._django_effects import watch_effects
from ._django_session import SessionGuard
from ._exchange import SCRIPT, SCRIPT_HEADERS, SCRIPT_PATH, Adapter, Exchange, Reply
from ._recording import Recording, current
from ._settings import Settings

__all__ = ["LiveMiddleware"]


class LiveMiddleware:
    """Makes pages and JSON endpoints live. It belongs first in MIDDLEWARE.

    The settings TIDEWIRE_URL, TIDEWIRE_KEY, TIDEWIRE_PUBLIC_URL and TIDEWIRE_ENABLED default to the
    environment's variables. Unless it is enabled, the middleware is off in tests. TIDEWIRE_SKIP
    lists prefixes of paths to leave alone, and TIDEWIRE_CACHED_PAGES lists prefixes of pages that
    are live although shared caches may keep them.
    """

    sync_capable = True
    async_capable = True

    def __init__(self, get_response: Callable[[HttpRequest], Any]) -> None:
        self._get_response = get_response
        options = Settings(
            url=getattr(settings, "TIDEWIRE_URL", None),
            key=getattr(settings, "TIDEWIRE_KEY", None),
            public_url=getattr(settings, "TIDEWIRE_PUBLIC_URL", None),
            enabled=getattr(settings, "TIDEWIRE_ENABLED", None),
            skip=getattr(settings, "TIDEWIRE_SKIP", ()),
            cached_pages=getattr(settings, "TIDEWIRE_CACHED_PAGES", ()),
        )
        # Test runners create the outbox, before a test client or a live server loads middleware.
        if not options.is_on(is_test=hasattr(mail, "outbox")):
            raise MiddlewareNotUsed
        self._adapter = Adapter(options, "TIDEWIRE_CACHED_PAGES")
        self._skip = options.skip
        self._is_async = iscoroutinefunction(get_response)
        if self._is_async:
            markcoroutinefunction(self)
        watch_connections()

    def __call__(self, request: HttpRequest) -> Any:
        if self._is_skipped(request):
            return self._get_response(request)
        return self._handle_async(request) if self._is_async else self._handle(request)

    def _is_skipped(self, request: HttpRequest) -> bool:
        path: str = request.path_info
        return request.method != "GET" or (path != SCRIPT_PATH and path.startswith(self._skip))

    def _handle(self, request: HttpRequest) -> HttpResponseBase:
        if request.path_info == SCRIPT_PATH:
            return HttpResponse(SCRIPT, headers=SCRIPT_HEADERS)
        exchange = self._begin(request)
        guard = SessionGuard(request, exchange)
        token = current.set(exchange.recording)
        try:
            response = self._get_response(request)
        finally:
            current.reset(token)
        reply = _reply_of(response)
        if guard.has_change():
            guard.settle(reply, response)
        guard.drop_renewed_cookie(response)
        if _end(exchange, reply, response):
            _finish(exchange, reply, request, response)
        return response

    async def _handle_async(self, request: HttpRequest) -> HttpResponseBase:
        if request.path_info == SCRIPT_PATH:
            return HttpResponse(SCRIPT, headers=SCRIPT_HEADERS)
        exchange = self._begin(request)
        guard = SessionGuard(request, exchange)
        token = current.set(exchange.recording)
        try:
            response = await self._get_response(request)
        finally:
            current.reset(token)
        reply = _reply_of(response)
        if guard.has_change():
            # A save belongs in the request's own thread, whose connections Django closes.
            await sync_to_async(guard.settle)(reply, response)
        guard.drop_renewed_cookie(response)
        if _end(exchange, reply, response):
            await asyncio.to_thread(_finish, exchange, reply, request, response)
        return response

    def _begin(self, request: HttpRequest) -> Exchange:
        watch_effects()
        meta = request.META
        root = get_script_prefix()
        exchange = Exchange(
            self._adapter,
            lambda name: meta.get(_key_of(name)),
            root,
            request.path_info,
            meta.get("QUERY_STRING", ""),
        )
        for name, value in exchange.request_changes().items():
            if value is None:
                meta.pop(_key_of(name), None)
            else:
                meta[_key_of(name)] = value
            vars(request).pop("headers", None)  # That property keeps a copy from its first use.
        return exchange


def _key_of(header: str) -> str:
    """Returns the key of a header in `request.META`."""
    return "HTTP_" + header.upper().replace("-", "_")


def _reply_of(response: HttpResponseBase) -> Reply:
    body = b"" if response.streaming else response.content
    return Reply(response.status_code, response.headers, body)


def _end(exchange: Exchange, reply: Reply, response: HttpResponseBase) -> bool:
    """Does what needs no waiting, and reports whether the response has to go to `_finish`."""
    if not response.streaming and exchange.needs_body(reply):
        return True
    exchange.let_pass(reply)
    exchange.recording.end()
    return False


def _finish(exchange: Exchange, reply: Reply, request: HttpRequest, response: HttpResponse) -> None:
    exchange.finish(reply, _route_of(request))
    response.status_code = reply.status
    response.content = reply.body
    response.close = _RecordedClose(response, exchange.recording)


class _RecordedClose:
    """A response's `close`, which also sends `request_finished`, with the request's recording."""

    def __init__(self, response: HttpResponse, recording: Recording) -> None:
        self._response = response
        self._close = response.close
        self._recording = recording

    def __call__(self) -> None:
        # Without this reference to itself, the response is freed at once.
        vars(self._response).pop("close", None)
        token = current.set(self._recording)
        try:
            self._close()
        finally:
            current.reset(token)
            self._recording.end()

    def __reduce__(self) -> tuple[object, ...]:
        """Leaves the recording out if an outer middleware puts the response into a cache."""
        return partial, (self._close,)


def _route_of(request: HttpRequest) -> Route:
    template = _template_of(request.resolver_match.route) if request.resolver_match else None
    return Route(template or request.path_info, is_template=template is not None)


@lru_cache(maxsize=1024)
def _template_of(route: str) -> str | None:
    """Returns a template such as /tasks/{pk}/, for `tasks/<int:pk>/` or `^tasks/(?P<pk>[^/]+)/$`.

    A regular expression is read as `reverse` reads it. If that cannot be done, the result is None.
    """
    if re.search(r"[\^$(]", route):
        try:
            route, _ = normalize(route)[-1]  # The last form has all optional groups.
        except (NotImplementedError, ValueError):
            return None
        if not route:
            return None  # This is the result for a `|` outside of groups.
        route = re.sub(r"%\((\w+)\)s", r"<\1>", route)
    return "/" + re.sub(r"<(?:\w+:)?(\w+)>", r"{\1}", route)
