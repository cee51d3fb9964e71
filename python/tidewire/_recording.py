"""Collects the statements of a request, in the form that Tidewire takes."""

import json
import math
import re
import threading
import time
from collections.abc import Callable
from contextvars import ContextVar
from datetime import date
from functools import lru_cache
from typing import Any, Literal, NamedTuple
from uuid import UUID

MAX_BYTES = 1_000_000
MAX_TEXT = 1000
MAX_CACHED_SQL = 10_000
# Tidewire cannot parse this statement, and so follows the request by a timer.
UNKNOWN_STATEMENT = '{"sql":""}'
# This does the same, and also pauses a page.
UNKNOWN_WRITE = '{"sql":"CALL"}'
# Tidewire matches this parameter with every value.
UNKNOWN_VALUE: dict[str, str] = {}

_PLACEHOLDER = re.compile(r"%%|%(?:\(([^)]+)\))?[sbt]")
_WRITE = re.compile(
    r"(?:\s|--[^\n]*\n|/\*.*?\*/)*+(?:with\b.*\b)?(?:insert|update|delete|replace|merge|call)\b",
    re.ASCII | re.DOTALL | re.IGNORECASE,
)
_encode = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode


class Write(NamedTuple):
    """A statement that is plainly a write, as SQL and as JSON with its parameters."""

    sql: str
    text: str


type Effect = Literal["mail", "job", "secret"]
type Action = Write | Effect

# Tidewire never allows this, whatever it says of the real SQL.
_CALL = Write("CALL", UNKNOWN_WRITE)


class Recording:
    """The different statements of one request as JSON, and its effect. Threads may share this."""

    def __init__(self) -> None:
        self.began = time.monotonic()
        self.mysql_database = ""

        self._lock = threading.Lock()  # Guards the fields below, until `seal` makes them final.
        self.statements: dict[str, None] = {}  # A dictionary keeps their order.
        self.writes: set[str] = set()  # The SQL of the statements that are plainly writes.
        self.effect: Effect | None = None
        self._bytes = 0
        self._on_late: Callable[[Action], None] | None = None

    def is_empty(self) -> bool:
        return not self.statements and not self.effect

    def add(self, sql: object, params: Any, style: str) -> None:
        """Adds a statement with its parameters, or with `...` if those are unknown.

        The style is "$" or "?" if the driver takes `%s` and `%(name)s`, and names the placeholder
        that replaces those. It is empty if the statement has the database's own placeholders.
        """
        if not isinstance(sql, str):
            return self.add_unknown(sql)
        is_write = _WRITE.match(sql)
        if self._on_late and not is_write:
            return
        try:
            text = _to_json(sql, params, style)
        except (LookupError, TypeError, ValueError):
            return self.add_unknown(sql)  # If the statement is wrong, the driver says why.
        if not is_write:
            self._add_read(text)
        else:
            self.act(Write(sql, text) if len(text) < MAX_BYTES else _CALL)

    def add_unknown(self, sql: object) -> None:
        """Adds a statement that Tidewire cannot follow, such as one of another database."""
        if isinstance(sql, str) and _WRITE.match(sql):
            self.act(_CALL)
        else:
            self._add_read(UNKNOWN_STATEMENT)

    def act(self, action: Action) -> None:
        """Adds a write or an effect."""
        with self._lock:
            on_late = self._on_late
            if on_late is None:
                self._act_locked(action)
        if on_late:
            on_late(action)

    def seal(self, on_late: Callable[[Action], None]) -> None:
        """Makes the recording final. Later reads are dropped, and later actions go to `on_late`."""
        with self._lock:
            self._on_late = on_late

    def end(self) -> None:
        """Drops all that follows, as from a worker that has inherited the request's context."""
        self.seal(lambda _: None)

    def _add_read(self, text: str) -> None:
        with self._lock:
            if self._on_late is None and not self._keep_locked(text):
                self.statements[UNKNOWN_STATEMENT] = None

    def _act_locked(self, action: Action) -> None:
        if not isinstance(action, Write):
            self.effect = self.effect or action
            return
        write = action if self._keep_locked(action.text) else _CALL
        self.statements[write.text] = None
        self.writes.add(write.sql)

    def _keep_locked(self, text: str) -> bool:
        """Adds a statement if there is room, and reports whether the recording has it."""
        if text not in self.statements:
            self._bytes += len(text) + len(",")
            if self._bytes > MAX_BYTES:
                return False
            self.statements[text] = None
        return True


current: ContextVar[Recording | None] = ContextVar("tidewire", default=None)


def _to_json(sql: str, params: Any, style: str) -> str:
    if style and params is not None:
        convert = _convert_cached if len(sql) <= MAX_CACHED_SQL else _convert
        text, keys = convert(sql, style)
        values = [UNKNOWN_VALUE if params is ... else _to_value(params[key]) for key in keys]
    else:
        text = _encode(sql)
        values = [_to_value(param) for param in params] if isinstance(params, (list, tuple)) else []
    return f'{{"sql":{text},"params":{_encode(values)}}}'


def _convert(sql: str, style: str) -> tuple[str, list[str | int]]:
    """Returns a statement as JSON with the database's placeholders, and the keys of their values.

    For example, `a = %(x)s AND b LIKE 'c%%'` becomes `a = $1 AND b LIKE 'c%'`, with the key "x".
    """
    keys: list[str | int] = []

    def replace(found: re.Match[str]) -> str:
        if found[0] == "%%":
            return "%"
        keys.append(found[1] or len(keys))
        return f"${len(keys)}" if style == "$" else "?"

    return _encode(_PLACEHOLDER.sub(replace, sql)), keys


_convert_cached = lru_cache(maxsize=256)(_convert)


def _to_value(param: object) -> object:
    if not isinstance(param, (list, tuple)):
        return _to_scalar(param)
    elements = [_to_scalar(element) for element in param]
    return UNKNOWN_VALUE if UNKNOWN_VALUE in elements else elements


def _to_scalar(param: object) -> object:
    if param is None or isinstance(param, int):
        return param
    if isinstance(param, str):
        return param if len(param) <= MAX_TEXT else UNKNOWN_VALUE
    if isinstance(param, float):
        return param if math.isfinite(param) else UNKNOWN_VALUE
    if isinstance(param, date):
        return param.isoformat()
    return str(param) if isinstance(param, UUID) else UNKNOWN_VALUE
