"""Applies the rules for sessions to a request of Django, with any engine."""

import pickle
from contextlib import suppress
from functools import cache
from typing import Any

from django.conf import settings
from django.contrib.messages.storage.base import BaseStorage
from django.contrib.sessions.backends.base import SessionBase, UpdateError
from django.http import HttpRequest, HttpResponseBase

from ._exchange import Exchange, Reply
from ._session import Change


class SessionGuard:
    """Guards the session and the messages that a request has, or that inner middleware gives it.

    Django has no hook between two middlewares, and `process_view` does not run for a response that
    a middleware makes itself, such as a flat page. So the request watches its own attributes.
    """

    def __init__(self, request: HttpRequest, exchange: Exchange) -> None:
        self._request = request
        self._exchange = exchange
        self._watched: _WatchedSession | None = None
        request._tidewire_guard = self
        request.__class__ = _guarded(request.__class__)
        for name in ("session", "_messages"):
            if hasattr(request, name):
                setattr(request, name, getattr(request, name))

    def adopt(self, name: str, value: Any) -> Any:
        """Returns what the request gets as its attribute `session` or `_messages`."""
        kind = self._exchange.kind
        if name == "_messages" and kind != "load":
            return _OwnMessages(self._request, value if kind == "json" else None)
        # A session that has its own `load` is already watched.
        if isinstance(value, SessionBase) and "load" not in vars(value):
            self._watched = _WatchedSession(value, self._exchange)
        return value

    def has_change(self) -> bool:
        """Reports whether the response has to go to `settle`."""
        return self._watched is not None and self._watched.has_change()

    def settle(self, reply: Reply, response: HttpResponseBase) -> None:
        """Judges the session's change, and saves that of a refresh if the rules keep it."""
        if self._watched:
            self._watched.settle(reply, response)

    def drop_renewed_cookie(self, response: HttpResponseBase) -> None:
        """Removes the session's cookie from a live response that has saved nothing."""
        name = settings.SESSION_COOKIE_NAME
        if self._exchange.kind == "load" or name not in response.cookies:
            return
        is_saved = self._watched is not None and self._watched.is_saved
        if not is_saved and response.cookies[name].value == self._request.COOKIES.get(name):
            del response.cookies[name]


@cache
def _guarded(base: Any) -> Any:
    def set_attribute(request: HttpRequest, name: str, value: Any) -> None:
        if name in ("session", "_messages"):
            value = request._tidewire_guard.adopt(name, value)
        base.__setattr__(request, name, value)

    return type(base.__name__, (base,), {"__setattr__": set_attribute})


class _WatchedSession:
    """Copies a session when the application loads it, and holds back the saves of a live request.

    It replaces methods of the instance, since the name of a session's class salts its signature.
    """

    def __init__(self, session: Any, exchange: Exchange) -> None:
        self._session = session
        self._exchange = exchange
        self._key = session.session_key
        self._loaded: bytes | None = None
        self._is_save_due = False  # A refresh has asked for a save, which waits for `settle`.
        self._may_save = False  # The rules keep the session, so all further saves pass.
        self.is_saved = False
        self._copy(getattr(session, "_session_cache", None))
        self._load = self._replace("load")
        self._aload = self._replace("aload")
        if exchange.kind != "load":
            self._save = self._replace("save")
            self._asave = self._replace("asave")
            self._cycle_key = self._replace("cycle_key")

    def load(self) -> Any:
        return self._copy(self._load())

    async def aload(self) -> Any:
        return self._copy(await self._aload())

    def save(self, *args: Any, **kwargs: Any) -> None:
        if self._admits_save():
            self._save(*args, **kwargs)
            self.is_saved = True

    async def asave(self, *args: Any, **kwargs: Any) -> None:
        if self._admits_save():
            await self._asave(*args, **kwargs)
            self.is_saved = True

    def cycle_key(self) -> None:
        # A signed cookie has no id that could change, and saves itself here instead.
        self._may_save = True
        self._cycle_key()

    def has_change(self) -> bool:
        if self._is_save_due:
            return True
        if not (self._session.modified or settings.SESSION_SAVE_EVERY_REQUEST):
            return False
        change = self._change()
        return change.before != change.after

    def settle(self, reply: Reply, response: HttpResponseBase) -> None:
        if self._exchange.judge_session(self._change(), reply):
            self._may_save = True
        if not (self._is_save_due and self._may_save):
            return
        try:
            self.save()
        except UpdateError:
            return  # Another request has deleted the session, as a logout does.
        if settings.SESSION_COOKIE_NAME in response.cookies:
            # The key of a signed cookie is its data. The cookie keeps its attributes.
            response.cookies[settings.SESSION_COOKIE_NAME] = self._session.session_key

    def _replace(self, method: str) -> Any:
        """Gives the session the method of that name, and returns its own, if it has one."""
        own = getattr(self._session, method, None)
        setattr(self._session, method, getattr(self, method))
        return own

    def _admits_save(self) -> bool:
        has_new_id = self._key is None or self._session.session_key != self._key
        if has_new_id or self._may_save:
            return True
        if self._exchange.kind == "refresh":
            self._is_save_due = True
            return False
        if self._loaded is None:
            return bool(self._session.modified)  # `clear` changes a session without loading it.
        return self._exchange.judge_session(self._change(), None)

    def _copy(self, data: Any) -> Any:
        """Keeps the first data that is loaded, and returns it. Pickling is the quickest way."""
        if self._loaded is None and data is not None:
            with suppress(pickle.PicklingError, TypeError, AttributeError, RecursionError):
                self._loaded = pickle.dumps(data)
        return data

    def _change(self) -> Change:
        before = pickle.loads(self._loaded) if self._loaded else {}
        return Change(before, getattr(self._session, "_session_cache", {}))


class _OwnMessages(BaseStorage):
    """Has only the messages that its request adds. The stored ones wait for the next page.

    The messages that the request has not shown go to `storage`, or are dropped without that.
    """

    def __init__(self, request: HttpRequest, storage: Any) -> None:
        super().__init__(request)
        self._storage = storage

    def _get(self, *args: Any, **kwargs: Any) -> tuple[list[Any], bool]:
        return [], True

    def _store(self, messages: list[Any], response: HttpResponseBase) -> Any:
        if self._storage is None or not messages:
            return []
        self._storage.level = min(message.level for message in messages)
        for message in messages:
            self._storage.add(message.level, message.message, message.extra_tags)
        return self._storage.update(response)
