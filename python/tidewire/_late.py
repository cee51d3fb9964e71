"""Remembers and reports what requests do after their responses have got a ticket."""

import threading
import time
from collections import OrderedDict
from collections.abc import Callable

from ._client import Client, Route
from ._recording import Action, Recording, Write

MEMORY_SECONDS = 300
MAX_ROUTES = 500
MAX_WRITES = 20
MAX_REPORTERS = 32

_reporters = threading.Semaphore(MAX_REPORTERS)


class LateMemory:
    """The late writes and the late effect of each route. Threads may share this."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        # A route has each action with the time when it expires, under a write's SQL or under None
        # for the effect. At both levels, the oldest comes first.
        self._routes: OrderedDict[Route, dict[str | None, tuple[Action, float]]] = OrderedDict()

    def add(self, route: Route, action: Action) -> None:
        key = action.sql if isinstance(action, Write) else None
        with self._lock:
            actions = self._routes.pop(route, {})
            self._routes[route] = actions
            actions.pop(key, None)
            actions[key] = (action, time.monotonic() + MEMORY_SECONDS)
            writes = [sql for sql in actions if sql is not None]
            if len(writes) > MAX_WRITES:
                del actions[writes[0]]
            if len(self._routes) > MAX_ROUTES:
                self._routes.popitem(last=False)

    def of(self, route: Route) -> list[Action]:
        now = time.monotonic()
        with self._lock:
            return [action for action, end in self._routes.get(route, {}).values() if now < end]


class LateActions:
    """What one request does late. Threads may share this.

    A report leaves in a thread of its own as soon as a write begins, so it delays nothing and
    usually arrives before the write's signal. Tidewire keeps only a ticket's last report, so each
    one has all that the page's own call lacked, and they leave one after the other.
    """

    def __init__(self, memory: LateMemory, client: Client, route: Route, sent: Recording) -> None:
        self._memory = memory
        self._client = client
        self._route = route
        self._sent = sent

        self._lock = threading.Lock()  # Guards the fields below.
        self._ticket = ""
        self._lacked: dict[str, Action] = {}  # A write is under its SQL, an effect under its name.
        self._reported = 0  # This many of those have been in a report.
        self._is_reporting = False

    def add(self, action: Action) -> None:
        self._memory.add(self._route, action)
        is_write = isinstance(action, Write)
        key = action.sql if isinstance(action, Write) else action
        with self._lock:
            is_full = is_write and len(self._lacked) >= MAX_WRITES
            if key not in self._sent.writes and not is_full:
                self._lacked[key] = action
        self._start_reporting()

    def report_for(self, ticket: str) -> None:
        """Has all actions reported for a page's ticket, including those that came before it."""
        with self._lock:
            self._ticket = ticket
        self._start_reporting()

    def _start_reporting(self) -> None:
        with self._lock:
            if not self._ticket or self._is_reporting or self._reported == len(self._lacked):
                return
            self._is_reporting = True
        _in_background(self._report)

    def _report(self) -> None:
        while True:
            with self._lock:
                if self._reported == len(self._lacked):
                    self._is_reporting = False
                    return
                actions = list(self._lacked.values())
                self._reported = len(actions)
            report = Recording()
            report.mysql_database = self._sent.mysql_database
            for action in actions:
                report.act(action)
            self._client.ask(report, self._route, is_page=True, late_for=self._ticket)


def _in_background(report: Callable[[], None]) -> None:
    """Runs a report if a thread is to be had. Otherwise the memory pauses the page's refresh."""

    def run() -> None:
        try:
            report()
        finally:
            _reporters.release()

    if _reporters.acquire(blocking=False):
        try:
            threading.Thread(target=run, name="tidewire-report", daemon=True).start()
        except RuntimeError:
            _reporters.release()
