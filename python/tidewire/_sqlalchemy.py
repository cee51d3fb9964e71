"""Records the statements of SQLAlchemy."""

from typing import TYPE_CHECKING, Any
from weakref import WeakSet

from ._recording import current

if TYPE_CHECKING:
    from sqlalchemy import Connection, Dialect, Engine
    from sqlalchemy.ext.asyncio import AsyncEngine

# An engine shares its dialect only with the copies that `execution_options` makes of it.
_traced: "WeakSet[Dialect]" = WeakSet()


def trace[AnyEngine: Engine | AsyncEngine](engine: AnyEngine) -> AnyEngine:
    """Declares that an engine uses the database that Tidewire follows, and returns the engine.

    A request that uses any other engine is followed by a timer.
    """
    from sqlalchemy import Engine, event

    _traced.add(engine.dialect)
    if not event.contains(Engine, "before_cursor_execute", _record):
        event.listen(Engine, "before_cursor_execute", _record)
    return engine


def _record(
    connection: "Connection", _cursor: object, sql: str, params: Any, _context: object, many: bool
) -> None:
    recording = current.get()
    if recording is None:
        return
    dialect = connection.dialect
    if dialect not in _traced:
        recording.add_unknown(sql)
        return
    if dialect.name in ("mysql", "mariadb"):
        recording.mysql_database = connection.engine.url.database or ""
    mark = "$" if dialect.name == "postgresql" else "?"
    style = mark if dialect.paramstyle in ("format", "pyformat") else ""
    recording.add(sql, ... if many else params, style)
