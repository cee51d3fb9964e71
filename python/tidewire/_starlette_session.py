"""Applies the rules for sessions to the cookie of Starlette, which has signed JSON."""

import json
from base64 import b64decode

from ._exchange import Exchange, Reply
from ._session import Change, has_only_flash

_DELETED = "null"


def keeps_cookie(exchange: Exchange, reply: Reply, old: str, new: str) -> bool:
    """Judges the change of a session's cookie, and reports whether the response may set it.

    The signatures need no check: a forged cookie can only pause its own sender's page.
    """
    before = _read(old)
    after = {} if new == _DELETED else _read(new)
    if after is None:
        return True  # The cookie is that of another library.
    saves = exchange.judge_session(Change(before or {}, after), reply)
    if before is None:
        return True  # The session is new.
    # Starlette also deletes a session that has merely lost its flash messages.
    return saves or (new == _DELETED and not has_only_flash(before))


def _read(cookie: str) -> dict[str, object] | None:
    data, _, _ = cookie.strip('"').partition(".")
    try:
        session = json.loads(b64decode(data))
    except (ValueError, RecursionError):
        return None
    return session if isinstance(session, dict) else None
