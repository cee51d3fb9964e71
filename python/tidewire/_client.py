"""Asks Tidewire for tickets."""

import json
import math
import os
import re
import threading
import time
from collections import deque
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import NamedTuple
from urllib.parse import quote

from ._recording import Recording
from ._settings import Settings, logger

NO_TICKET = "none"
TIMEOUT_SECONDS = 0.25
PAUSE_SECONDS = 5
# A thread may spend a quarter of its time on slow answers.
SLOW_SECONDS = 0.05
WINDOW_SECONDS = 5
MAX_WAITED_SECONDS = 1.25
MAX_IDLE_CONNECTIONS = 32
MAX_ROUTE = 300

_TICKET = re.compile(r"[A-Za-z0-9_-]*")


class Route(NamedTuple):
    """The name of a request in Tidewire's console: a template such as /tasks/{pk}/, or the path."""

    name: str
    is_template: bool


class Answer(NamedTuple):
    """A ticket. A page that is paused for its writes may have a second one, for its notice."""

    ticket: str
    watch: str = ""


class _UnusableError(Exception):
    """Tidewire answers, but with another status than 200 or too slowly. The text is the cause."""


_FAILURES = (OSError, HTTPException, ValueError, LookupError, TypeError, _UnusableError)


class _SlowWaits(threading.local):
    """The time that each thread has lately waited for slow answers.

    A thread is a worker under WSGI. Under ASGI it belongs to asyncio's pool, which is as limited.
    """

    _until = -math.inf
    _sum = 0.0

    def add(self, began: float, ended: float) -> None:
        """Counts a wait, and raises if the thread has waited too much."""
        if ended - began <= SLOW_SECONDS:
            return
        if ended >= self._until:
            self._until = began + WINDOW_SECONDS
            self._sum = 0
        self._sum += ended - began
        if self._sum > MAX_WAITED_SECONDS:
            raise _UnusableError("slow answers have taken a quarter of a worker's time")


class Client:
    """The connections to Tidewire. Threads and forked processes may share a client."""

    def __init__(self, settings: Settings) -> None:
        self._key = settings.key
        self._url = settings.url
        self._address = (self._url.hostname or "", self._url.port)
        self._idle: deque[HTTPConnection] = deque(maxlen=MAX_IDLE_CONNECTIONS)
        self._idle_owner = os.getpid()
        self._paused_until = -math.inf
        self._slow_waits = _SlowWaits()
        self._logged: set[str] = set()

    def ask(
        self, recording: Recording, route: Route, *, is_page: bool, late_for: str = ""
    ) -> Answer:
        """Returns the answer for a recording, whose ticket is "none" after any failure.

        With `late_for`, the call reports what has followed the page with that ticket.
        """
        if time.monotonic() < self._paused_until:
            return Answer(NO_TICKET)
        headers = {
            "Authorization": f"Bearer {self._key}",
            "Content-Type": "application/json",
            "Tidewire-Route": quote(route.name[:MAX_ROUTE], errors="replace"),
        }
        if route.is_template:
            headers["Tidewire-Template"] = "1"
        if is_page:
            headers["Tidewire-Page"] = "1"
        if is_page and recording.effect:
            headers["Tidewire-Acted"] = recording.effect
        if late_for:
            headers["Tidewire-Late"] = late_for
        if recording.mysql_database:
            headers["Tidewire-Database"] = quote(recording.mysql_database)
        statements = ",".join(recording.statements)
        now = time.monotonic()
        headers["Tidewire-Took-Ms"] = f"{(now - recording.began) * 1000:.1f}"
        # Tidewire subtracts the age from its own clock, so a later answer could miss a change.
        deadline = now + TIMEOUT_SECONDS
        age_ms = math.ceil((deadline - recording.began) * 1000)
        body = f'{{"age_ms":{age_ms},"statements":[{statements}]}}'.encode()
        try:
            members = json.loads(self._call(body, headers, deadline))
            answer = Answer(members["ticket"], members.get("watch", ""))
            if not answer.ticket or not all(_TICKET.fullmatch(ticket) for ticket in answer):
                raise ValueError("the answer has no valid ticket")
            self._slow_waits.add(now, time.monotonic())
        except _FAILURES as error:
            self._paused_until = time.monotonic() + PAUSE_SECONDS
            self._log_failure(error)
            return Answer(NO_TICKET)
        return answer

    def _call(self, body: bytes, headers: dict[str, str], until: float) -> bytes:
        """Sends a request, and returns the body of a timely response with status 200."""
        connection = self._take_connection()
        was_idle = connection.sock is not None
        try:
            _limit(connection, until)
            connection.request("POST", self._url.path + "/v1/tickets", body, headers)
            _limit(connection, until)
            response = connection.getresponse()
            answer = response.read()
            _limit(connection, until)
        except _FAILURES as error:
            connection.close()
            if was_idle and not isinstance(error, TimeoutError):
                return self._call(body, headers, until)  # The server had closed that one.
            raise
        self._idle.append(connection)
        if response.status != 200:
            raise _UnusableError(f"status {response.status}")
        return answer

    def _take_connection(self) -> HTTPConnection:
        if self._idle_owner != os.getpid():
            self._idle.clear()  # The parent process still uses these sockets.
            self._idle_owner = os.getpid()
        try:
            return self._idle.pop()
        except IndexError:
            kind = HTTPSConnection if self._url.scheme == "https" else HTTPConnection
            return kind(self._address[0], self._address[1] or kind.default_port)

    def _log_failure(self, error: Exception) -> None:
        cause = str(error) if isinstance(error, _UnusableError) else type(error).__name__
        if cause not in self._logged:
            self._logged.add(cause)
            host = self._address[0]
            logger.warning("tidewire: cannot get tickets, so pages poll: %s: %s", host, error)


def _limit(connection: HTTPConnection, deadline: float) -> None:
    """Gives a connection's next step the time until a deadline, and raises if none is left."""
    connection.timeout = deadline - time.monotonic()
    if connection.timeout <= 0:
        raise TimeoutError("timed out")
    if connection.sock:
        connection.sock.settimeout(connection.timeout)
