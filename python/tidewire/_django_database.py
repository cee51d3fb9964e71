"""Records the statements of Django's connections."""

from collections.abc import Callable
from importlib import import_module
from typing import Any

from django.conf import settings
from django.db import DEFAULT_DB_ALIAS, connections
from django.db.backends.signals import connection_created

from ._recording import current

# django.contrib.postgres runs this when a process opens its first connection.
_TYPE_LOOKUP = "SELECT oid, typarray FROM pg_type WHERE typname = %s"


def watch_connections() -> None:
    """Gives a recorder to each connection that this thread has, or that any thread opens."""
    connection_created.connect(_watch)
    for connection in connections.all(initialized_only=True):
        _watch(connection)


def _watch(connection: Any, **_: object) -> None:
    if not any(isinstance(wrapper, _Recorder) for wrapper in connection.execute_wrappers):
        # The connection may open inside an `execute_wrapper`, which then removes the last element.
        connection.execute_wrappers.insert(0, _Recorder(connection))


class _Recorder:
    """The execute wrapper of one connection.

    It leaves out the database cache, the writes of the session and the set-up of the connection.
    Any request may cause those, and they would pause its page or leave it to the timer.
    """

    def __init__(self, connection: Any) -> None:
        quote = connection.ops.quote_name
        self._is_followed = connection.alias == DEFAULT_DB_ALIAS
        self._style = "$" if connection.vendor == "postgresql" else "?"
        self._mysql_database = (
            connection.settings_dict["NAME"] if connection.vendor == "mysql" else ""
        )
        self._cache_clauses = [
            f"{keyword} {quote(table)}"
            for table in _cache_tables()
            for keyword in ("FROM", "INTO", "UPDATE")
        ]
        self._session_writes = tuple(
            f"{verb} {quote(table)} "
            for table in _session_tables()
            for verb in ("INSERT INTO", "UPDATE", "DELETE FROM")
        )

    def __call__(
        self, execute: Callable[..., object], sql: Any, params: Any, many: bool, context: object
    ) -> object:
        recording = current.get()
        if recording is not None and not self._is_left_out(sql):
            if self._is_followed:
                recording.mysql_database = self._mysql_database
                recording.add(sql, ... if many else params, self._style)
            else:
                recording.add_unknown(sql)
        return execute(sql, params, many, context)

    def _is_left_out(self, sql: object) -> bool:
        if not isinstance(sql, str):
            return False
        is_of_cache = any(clause in sql for clause in self._cache_clauses)
        return is_of_cache or sql.startswith(self._session_writes) or sql == _TYPE_LOOKUP


def _cache_tables() -> list[str]:
    caches = settings.CACHES.values()
    return [cache["LOCATION"] for cache in caches if cache["BACKEND"].endswith(".DatabaseCache")]


def _session_tables() -> list[str]:
    try:
        return [
            import_module(settings.SESSION_ENGINE).SessionStore.get_model_class()._meta.db_table
        ]
    except (AttributeError, RuntimeError):
        return []  # The store has no model, or the application of that model is not installed.
