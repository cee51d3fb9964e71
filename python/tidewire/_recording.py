"""Collects the statements of a request, in the form that Tidewire takes."""

import json
import math
import re
import time
from collections.abc import Mapping, Sequence
from contextvars import ContextVar
from datetime import date
from typing import Any
from uuid import UUID

MAX_BYTES = 1_000_000
MAX_TEXT = 1000
# Tidewire cannot parse this statement, and so follows the request by a timer.
UNKNOWN_STATEMENT = '{"sql":""}'
# Tidewire matches this parameter with every value.
UNKNOWN_VALUE: dict[str, str] = {}

_PLACEHOLDER = re.compile(r"%%|%(?:\(([^)]+)\))?[sbt]")
_encode = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode


class Recording:
    """The different statements of one request, as JSON."""

    def __init__(self) -> None:
        self.began = time.monotonic()
        self.statements: dict[str, None] = {}  # A dictionary keeps their order.
        self.mysql_database = ""
        self._bytes = 0

    def add(self, sql: object, params: Any, style: str) -> None:
        """Adds a statement with its parameters.

        The style is "$" or "?" if the driver takes `%s` and `%(name)s`, and names the placeholder
        that replaces those. It is empty if the statement has the database's own placeholders.
        """
        try:
            text = _to_json(sql, params, style)
        except (LookupError, TypeError, ValueError):
            text = UNKNOWN_STATEMENT  # If the statement is wrong, the driver says why.
        if text not in self.statements:
            self._bytes += len(text) + len(",")
            self.statements[text if self._bytes <= MAX_BYTES else UNKNOWN_STATEMENT] = None

    def add_unknown(self) -> None:
        """Adds a statement that Tidewire cannot follow, such as one of another database."""
        self.statements[UNKNOWN_STATEMENT] = None


current: ContextVar[Recording | None] = ContextVar("tidewire", default=None)


def _to_json(sql: object, params: Any, style: str) -> str:
    if not isinstance(sql, str):
        return UNKNOWN_STATEMENT
    if style and params is not None:
        sql, params = _convert(sql, params, style)
    values = [_to_value(param) for param in params] if isinstance(params, Sequence) else []
    return _encode({"sql": sql, "params": values})


def _convert(sql: str, params: Any, style: str) -> tuple[str, list[object]]:
    """Returns a statement with the database's placeholders, and their values in order.

    For example, `a = %(x)s AND b LIKE 'c%%'` becomes `a = $1 AND b LIKE 'c%'`. Parameters that are
    neither a sequence nor a mapping stand for unknown values.
    """
    values: list[object] = []
    is_known = isinstance(params, (Sequence, Mapping))

    def replace(found: re.Match[str]) -> str:
        if found[0] == "%%":
            return "%"
        values.append(params[found[1] or len(values)] if is_known else UNKNOWN_VALUE)
        return f"${len(values)}" if style == "$" else "?"

    return _PLACEHOLDER.sub(replace, sql), values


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
