"""Keeps a live request of Django from renewing its session, and from consuming its messages."""

from functools import cache
from typing import Any

from django.conf import settings
from django.contrib.messages.storage.base import BaseStorage
from django.http import HttpRequest, HttpResponseBase
from django.middleware.csrf import CSRF_SESSION_KEY


def guard(request: HttpRequest) -> None:
    """Guards the session and the messages that a request has, or that inner middleware gives it.

    Django has no hook between two middlewares, and `process_view` does not run for a response that
    a middleware makes itself, such as a flat page. So the request watches its own attributes.
    """
    request.__class__ = _guarded(request.__class__)
    for name in ("session", "_messages"):
        if hasattr(request, name):
            setattr(request, name, getattr(request, name))


def drop_renewed_cookie(request: HttpRequest, response: HttpResponseBase) -> None:
    """Removes the session's cookie from a response, unless that gives it another value."""
    name = settings.SESSION_COOKIE_NAME
    if name in response.cookies and response.cookies[name].value == request.COOKIES.get(name):
        del response.cookies[name]


@cache
def _guarded(base: Any) -> Any:
    def set_attribute(request: HttpRequest, name: str, value: Any) -> None:
        if name == "session" and hasattr(value, "session_key"):
            _skip_renewal(value)
        elif name == "_messages":
            value = _OwnMessages(request)
        base.__setattr__(request, name, value)

    return type(base.__name__, (base,), {"__setattr__": set_attribute})


def _skip_renewal(session: Any) -> None:
    """Lets a session be saved only if the user would otherwise lose its key or a CSRF token."""
    key = session.session_key
    save = session.save

    def has_new_token() -> bool:
        if not (settings.CSRF_USE_SESSIONS and session.modified):
            return False
        return bool(session.get(CSRF_SESSION_KEY) != session.load().get(CSRF_SESSION_KEY))

    def save_if_needed(*args: Any, **kwargs: Any) -> None:
        if key is None or session.session_key != key or has_new_token():
            save(*args, **kwargs)

    session.save = save_if_needed


class _OwnMessages(BaseStorage):
    """Has only the messages that its request adds. The stored ones wait for the next page."""

    def _get(self, *args: Any, **kwargs: Any) -> tuple[list[Any], bool]:
        return [], True

    def _store(self, *args: Any, **kwargs: Any) -> list[Any]:
        return []
