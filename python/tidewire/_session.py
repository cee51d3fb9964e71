"""The rules for sessions: whether a request has used a secret, and whether it saves its changes.

The rules compare a session before and after a request, and know no framework. For example, a
refresh that changes {"totp": "JBSWY3DP"} to {"totp": "KRSXG5CT"} and shows the second text has
issued a secret. It saves nothing, so the code that the user has already scanned stays valid.
"""

import re
import time
from collections.abc import Iterable, Mapping
from datetime import date
from itertools import islice
from typing import Literal, NamedTuple

MIN_SECRET = 6
MIN_TOKEN = 20
# These limit the work for one request: the values that are read of a session, the texts that each
# rule looks for in the body, and the parts that it looks for of each text.
MAX_VALUES = 10_000
MAX_TEXTS = 50
MAX_PARTS = 10
YEAR_SECONDS = 366 * 24 * 3600

# Django has the first key. Starlette has no flash messages, and its applications use all of these.
_FLASH_KEYS = ("_messages", "flash", "_flash", "flashes", "_flashes", "flash_messages")
_CSRF_KEY = re.compile(r"\A_token\Z|[cx]srf", re.IGNORECASE)
_ISO_TIME = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d")
_ESCAPED = re.compile(r"[<>&\"']+")

# A load is a request without Tidewire-Live.
type Kind = Literal["load", "refresh", "json"]
# Each value of a session under the keys that lead to it, such as ("oauth", "scopes", 0).
type _Values = dict[tuple[object, ...], object]


class Change(NamedTuple):
    """The data of a session before and after a request."""

    before: Mapping[str, object]
    after: Mapping[str, object]


class Verdict(NamedTuple):
    """What follows from a change. A new id and a deletion are saved even without `saves`."""

    saves: bool
    has_secret: bool


def judge(change: Change, kind: Kind, address: str, body: bytes) -> Verdict:
    """Applies the rules. `address` is the decoded path and query, and `body` a page or nothing."""
    before = _values_of(change.before)
    after = _values_of(change.after)
    if before is None or after is None:
        # A session that is too large to judge keeps its changes, as it does without the adapter.
        return Verdict(saves=kind == "load" or change.before != change.after, has_secret=False)
    old = _texts_of(before, address)
    is_consumed = _shows_any(body, (text for path, text in old.items() if path not in after))
    if kind == "load":
        return Verdict(saves=True, has_secret=is_consumed)
    if kind == "json":
        saves = _state_of(before) != _state_of(after) or _adds_flash(before, after)
        return Verdict(saves, has_secret=is_consumed)

    changed = {
        path: text for path, text in _texts_of(after, address).items() if text != before.get(path)
    }
    known = {value for value in before.values() if isinstance(value, str)}
    new = (text for text in changed.values() if len(text) >= MIN_SECRET and text not in known)
    if is_consumed or _shows_any(body, new):
        return Verdict(saves=False, has_secret=True)
    tokens = (text for path, text in changed.items() if path in old and len(text) >= MIN_TOKEN)
    is_rotated = any(not _shows(body, text) for text in islice(tokens, MAX_TEXTS))
    return Verdict(saves=is_rotated or _has_new_csrf_token(before, after), has_secret=False)


def has_only_flash(session: Mapping[str, object]) -> bool:
    """Reports whether a session would be empty without its flash messages."""
    return all(key in _FLASH_KEYS for key in session)


def _values_of(session: Mapping[str, object]) -> _Values | None:
    """Returns the values at any depth, or None for too many. A container becomes `...`."""
    values: _Values = {}
    pending: list[tuple[tuple[object, ...], Iterable[tuple[object, object]]]]
    pending = [((), session.items())]
    while pending:
        parent, members = pending.pop()
        for key, value in members:
            if len(values) == MAX_VALUES:
                return None
            path = (*parent, key)
            if isinstance(value, dict):
                pending.append((path, value.items()))
            elif isinstance(value, (list, tuple)):
                pending.append((path, enumerate(value)))
            values[path] = ... if isinstance(value, (dict, list, tuple)) else value
    return values


def _state_of(values: _Values) -> _Values:
    """Returns what a renewal leaves as it is: all but the flash messages, with equal times."""
    return {
        path: date.min if _is_time(value) else value
        for path, value in values.items()
        if path[0] not in _FLASH_KEYS
    }


def _data_of(values: _Values) -> _Values:
    """Returns the values that are neither times nor flash messages."""
    return {
        path: value
        for path, value in values.items()
        if path[0] not in _FLASH_KEYS and not _is_time(value)
    }


def _texts_of(values: _Values, address: str) -> dict[tuple[object, ...], str]:
    """Returns the strings that could be secrets or rotated tokens."""
    return {
        path: value
        for path, value in _data_of(values).items()
        if isinstance(value, str) and not _is_csrf(path) and not _is_address(value, address)
    }


def _adds_flash(before: _Values, after: _Values) -> bool:
    return any(
        path[0] in _FLASH_KEYS and value not in (..., None, "", before.get(path))
        for path, value in after.items()
    )


def _has_new_csrf_token(before: _Values, after: _Values) -> bool:
    return any(
        isinstance(value, str) and value not in ("", before.get(path)) and _is_csrf(path)
        for path, value in _data_of(after).items()
    )


def _is_csrf(path: tuple[object, ...]) -> bool:
    return any(isinstance(key, str) and _CSRF_KEY.search(key) for key in path)


def _is_address(value: str, address: str) -> bool:
    """Is also true of the empty string, which is part of every address."""
    return value.startswith(("/", "http://", "https://")) or value in address


def _is_time(value: object) -> bool:
    if isinstance(value, str):
        return bool(_ISO_TIME.match(value))
    if isinstance(value, (int, float)):
        now = time.time()
        earliest, latest = now - YEAR_SECONDS, now + YEAR_SECONDS
        return earliest < value < latest or earliest * 1000 < value < latest * 1000
    return isinstance(value, date)


def _shows_any(body: bytes, texts: Iterable[str]) -> bool:
    return any(_shows(body, text) for text in islice(texts, MAX_TEXTS))


def _shows(body: bytes, text: str) -> bool:
    """Reports whether a body has each part of a text between the characters that HTML escapes."""
    parts = _ESCAPED.split(text, maxsplit=MAX_PARTS)[:MAX_PARTS]
    return bool(body) and all(part.encode(errors="replace") in body for part in parts)
