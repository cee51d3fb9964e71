"""The middleware for Django, under WSGI and ASGI."""

import asyncio
import re
from collections.abc import Callable
from typing import Any

from asgiref.sync import iscoroutinefunction, markcoroutinefunction
from django.conf import settings
from django.http import HttpRequest, HttpResponse, HttpResponseBase
from django.urls import get_script_prefix

from ._client import Client
from ._django_database import watch_connections
from ._django_session import drop_renewed_cookie, guard
from ._exchange import SCRIPT_PATH, Exchange, Reply, prefixes_of, script_reply
from ._recording import current

__all__ = ["LiveMiddleware"]


class LiveMiddleware:
    """Makes pages and JSON endpoints live. It belongs first in MIDDLEWARE.

    The settings TIDEWIRE_URL, TIDEWIRE_KEY and TIDEWIRE_PUBLIC_URL default to the environment's
    variables. The setting TIDEWIRE_SKIP lists prefixes of paths to leave alone.
    """

    sync_capable = True
    async_capable = True

    def __init__(self, get_response: Callable[[HttpRequest], Any]) -> None:
        self._get_response = get_response
        self._client = Client(
            url=getattr(settings, "TIDEWIRE_URL", None),
            key=getattr(settings, "TIDEWIRE_KEY", None),
            public_url=getattr(settings, "TIDEWIRE_PUBLIC_URL", None),
        )
        self._skip = prefixes_of(getattr(settings, "TIDEWIRE_SKIP", ()))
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
            return self._script()
        exchange = self._begin(request)
        token = current.set(exchange.recording)
        try:
            response = self._get_response(request)
        finally:
            current.reset(token)
        if _end(exchange, request, response):
            _finish(exchange, request, response)
        return response

    async def _handle_async(self, request: HttpRequest) -> HttpResponseBase:
        if request.path_info == SCRIPT_PATH:
            return await asyncio.to_thread(self._script)
        exchange = self._begin(request)
        token = current.set(exchange.recording)
        try:
            response = await self._get_response(request)
        finally:
            current.reset(token)
        if _end(exchange, request, response):
            await asyncio.to_thread(_finish, exchange, request, response)
        return response

    def _script(self) -> HttpResponse:
        reply = script_reply(self._client)
        return HttpResponse(reply.body, status=reply.status, headers=reply.headers)

    def _begin(self, request: HttpRequest) -> Exchange:
        meta = request.META
        exchange = Exchange(self._client, meta.get("HTTP_TIDEWIRE_LIVE"), get_script_prefix())
        accepted = (meta.get("HTTP_ACCEPT", ""), meta.get("HTTP_ACCEPT_ENCODING", ""))
        for name, value in exchange.request_changes(*accepted).items():
            key = "HTTP_" + name.upper().replace("-", "_")
            if value is None:
                meta.pop(key, None)
            else:
                meta[key] = value
        if exchange.is_live:
            guard(request)
        return exchange


def _end(exchange: Exchange, request: HttpRequest, response: HttpResponseBase) -> bool:
    """Does what needs no waiting, and reports whether the response has to go to `_finish`."""
    if exchange.is_live:
        drop_renewed_cookie(request, response)
    reply = Reply(response.status_code, response.headers)
    if not response.streaming and exchange.needs_body(reply):
        return True
    exchange.let_pass(reply)
    return False


def _finish(exchange: Exchange, request: HttpRequest, response: HttpResponse) -> None:
    reply = Reply(response.status_code, response.headers, response.content)
    exchange.finish(reply, _route_of(request))
    response.status_code = reply.status
    response.content = reply.body


def _route_of(request: HttpRequest) -> str:
    """Returns a route such as /tasks/{pk}/, or the path if the route is a regular expression."""
    route = request.resolver_match.route if request.resolver_match else None
    if route is None or re.search(r"[\^$(]", route):
        return str(request.path_info)
    return "/" + re.sub(r"<(?:\w+:)?(\w+)>", r"{\1}", route)
