"""Remembers the writes that Tidewire has allowed in pages, for the time of an outage."""

import re
import threading
from collections import OrderedDict
from collections.abc import Iterable

MAX_FORMS = 500

_LITERAL = re.compile(r"'[^']*'|\b\d+\b", re.ASCII)


class AllowedWrites:
    """The latest allowed writes, as forms: SQL without its literals. Threads may share this."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._hashes: OrderedDict[int, None] = OrderedDict()  # The oldest comes first.

    def add(self, sql: str) -> None:
        form = _hash_of(sql)
        with self._lock:
            self._hashes[form] = None
            self._hashes.move_to_end(form)
            if len(self._hashes) > MAX_FORMS:
                self._hashes.popitem(last=False)

    def has_all(self, writes: Iterable[str]) -> bool:
        return all(_hash_of(sql) in self._hashes for sql in writes)


def _hash_of(sql: str) -> int:
    return hash(_LITERAL.sub("", sql))
