"""Asks Tidewire for tickets, and for the page's script."""

import json
import logging
import math
import os
import re
import time
from collections import deque
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from urllib.parse import quote, urlsplit

from ._recording import Recording

NO_TICKET = "none"
TIMEOUT_SECONDS = 0.25
PAUSE_SECONDS = 5
SCRIPT_TIMEOUT_SECONDS = 1
SCRIPT_SECONDS = 3600
MAX_IDLE_CONNECTIONS = 32
MAX_ROUTE = 300

_logger = logging.getLogger("tidewire")


class _RefusedError(Exception):
    """Tidewire has answered with another status than 200."""


_FAILURES = (OSError, HTTPException, ValueError, LookupError, TypeError, _RefusedError)


class Client:
    """The connections to Tidewire. Threads and forked processes may share a client."""

    def __init__(self, url: str | None, key: str | None, public_url: str | None) -> None:
        url = url or os.environ.get("TIDEWIRE_URL") or "http://127.0.0.1:8080"
        self.public_url = public_url or os.environ.get("TIDEWIRE_PUBLIC_URL") or url
        self._key = (key or os.environ.get("TIDEWIRE_KEY", "")).strip()
        self._url = urlsplit(url.rstrip("/"))
        if self._url.scheme not in ("http", "https") or not self._url.hostname:
            raise ValueError(f"TIDEWIRE_URL is {url!r}: use an address like http://127.0.0.1:8080")
        if not (self._key.isascii() and self._key.isprintable()):
            raise ValueError("TIDEWIRE_KEY is not printable ASCII: use one of the backend_keys")
        self._address = (self._url.hostname, self._url.port)
        self._idle: deque[HTTPConnection] = deque(maxlen=MAX_IDLE_CONNECTIONS)
        self._idle_owner = os.getpid()
        self._paused_until = -math.inf
        self._logged: set[str] = set()
        self._script: bytes | None = None
        self._script_until = -math.inf

    def ticket(self, recording: Recording, route: str, *, is_page: bool) -> str:
        """Returns the ticket for some statements, or "none" after any failure."""
        if not self._key:
            self._log_once("key", "TIDEWIRE_KEY is not set, so pages poll")
            return NO_TICKET
        if time.monotonic() < self._paused_until:
            return NO_TICKET
        headers = {
            "Authorization": f"Bearer {self._key}",
            "Content-Type": "application/json",
            "Tidewire-Route": quote(route[:MAX_ROUTE], errors="replace"),
        }
        if is_page:
            headers["Tidewire-Page"] = "1"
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
            ticket: str = json.loads(self._call("/v1/tickets", body, headers, deadline))["ticket"]
            if not re.fullmatch(r"[A-Za-z0-9_-]+", ticket):
                raise ValueError("the answer has no valid ticket")
        except _FAILURES as error:
            self._paused_until = time.monotonic() + PAUSE_SECONDS
            self._log_failure("tickets, so pages poll", error)
            return NO_TICKET
        return ticket

    def script(self) -> bytes | None:
        """Returns the page's script, or None if Tidewire has never delivered it."""
        now = time.monotonic()
        if self._script is None or now >= self._script_until:
            self._script_until = now + PAUSE_SECONDS
            try:
                self._script = self._call("/v1/page.js", None, {}, now + SCRIPT_TIMEOUT_SECONDS)
                self._script_until = now + SCRIPT_SECONDS
            except _FAILURES as error:
                self._log_failure("the page's script", error)
        return self._script

    def _call(self, path: str, body: bytes | None, headers: dict[str, str], until: float) -> bytes:
        """Sends a request, and returns the body of a timely response with status 200."""
        connection = self._take_connection()
        was_idle = connection.sock is not None
        try:
            _limit(connection, until)
            connection.request("POST" if body else "GET", self._url.path + path, body, headers)
            _limit(connection, until)
            response = connection.getresponse()
            answer = response.read()
            _limit(connection, until)
        except _FAILURES as error:
            connection.close()
            if was_idle and not isinstance(error, TimeoutError):
                return self._call(path, body, headers, until)  # The server had closed that one.
            raise
        self._idle.append(connection)
        if response.status != 200:
            raise _RefusedError(f"status {response.status}")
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

    def _log_failure(self, wanted: str, error: Exception) -> None:
        cause = str(error) if isinstance(error, _RefusedError) else type(error).__name__
        self._log_once(wanted + cause, f"cannot get {wanted}: {self._address[0]}: {error}")

    def _log_once(self, cause: str, message: str) -> None:
        if cause not in self._logged:
            self._logged.add(cause)
            _logger.warning("tidewire: %s", message)


def _limit(connection: HTTPConnection, deadline: float) -> None:
    """Gives a connection's next step the time until a deadline, and raises if none is left."""
    connection.timeout = deadline - time.monotonic()
    if connection.timeout <= 0:
        raise TimeoutError("timed out")
    if connection.sock:
        connection.sock.settimeout(connection.timeout)
