"""Reads and validates the settings that Django and ASGI have in common."""

import logging
import os
from collections.abc import Iterable
from functools import cached_property
from urllib.parse import urlsplit

logger = logging.getLogger("tidewire")


class Settings:
    """The options of a middleware, with the environment's variables as defaults."""

    def __init__(
        self,
        *,
        url: str | None = None,
        key: str | None = None,
        public_url: str | None = None,
        enabled: bool | str | None = None,
        skip: Iterable[str] = (),
        cached_pages: Iterable[str] = (),
    ) -> None:
        url = url or os.environ.get("TIDEWIRE_URL") or "http://127.0.0.1:8080"
        self.url = urlsplit(url.rstrip("/"))
        self.key = (key or os.environ.get("TIDEWIRE_KEY", "")).strip()
        self.public_url = public_url or os.environ.get("TIDEWIRE_PUBLIC_URL") or url
        self.skip = _prefixes_of("skip", skip)
        self.cached_pages = _prefixes_of("cached_pages", cached_pages)
        self._enabled = _switch_of(enabled)
        if self.url.scheme not in ("http", "https") or not self.url.hostname:
            raise ValueError(f"TIDEWIRE_URL is {url!r}: use an address like http://127.0.0.1:8080")
        if not (self.key.isascii() and self.key.isprintable()):
            raise ValueError("TIDEWIRE_KEY is not printable ASCII: use one of the backend_keys")

    def is_on(self, *, is_test: bool) -> bool:
        """Reports whether the middleware is on, and logs once if it lacks only the key."""
        is_wanted = not is_test if self._enabled is None else self._enabled
        return is_wanted and self._has_key

    @cached_property
    def _has_key(self) -> bool:
        if not self.key:
            logger.warning("tidewire: TIDEWIRE_KEY is not set, so nothing is live")
        return bool(self.key)


def _switch_of(enabled: bool | str | None) -> bool | None:
    """Returns what the option or the variable TIDEWIRE_ENABLED says, or None if neither is set."""
    if enabled in (None, ""):
        enabled = os.environ.get("TIDEWIRE_ENABLED", "")
    if enabled == "":
        return None
    if enabled not in (True, "1", "true", False, "0", "false"):
        raise ValueError(f"TIDEWIRE_ENABLED is {enabled!r}: use 1, true, 0 or false")
    return enabled in (True, "1", "true")


def _prefixes_of(option: str, paths: Iterable[str]) -> tuple[str, ...]:
    """Returns a list of paths as `str.startswith` takes it."""
    prefixes = tuple(paths)
    if isinstance(paths, str) or not all(str(prefix).startswith("/") for prefix in prefixes):
        raise ValueError(f"Tidewire's {option} is {paths!r}: use a list such as ['/reports/']")
    return prefixes
