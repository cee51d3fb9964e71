"""Notes that a request of Django sends mail or queues a job."""

import sys
from contextlib import suppress
from functools import cache, wraps
from typing import Any

from django.core.mail import EmailMessage

from ._recording import Effect, current


def watch_effects() -> None:
    """Installs the hooks that are missing. An application may import Celery at any time."""
    _watch_django()
    if "celery" in sys.modules:
        _watch_celery()


@cache
def _watch_django() -> None:
    # Django has no signal for mail. `send_mass_mail` does not call a message's `send`, and each
    # backend has its own `send_messages`. All of them need a message, so making one counts.
    initialize = EmailMessage.__init__

    @wraps(initialize)
    def initialize_and_note(*args: Any, **kwargs: Any) -> None:
        initialize(*args, **kwargs)
        _note("mail")

    EmailMessage.__init__ = initialize_and_note
    with suppress(ImportError):  # Django has had tasks since 6.0.
        from django.tasks.signals import task_enqueued

        task_enqueued.connect(_note_job)


@cache
def _watch_celery() -> None:
    with suppress(ImportError):  # The module may be the application's own celery.py.
        from celery.signals import before_task_publish

        before_task_publish.connect(_note_job)


def _note_job(**_: object) -> None:
    _note("job")


def _note(effect: Effect) -> None:
    recording = current.get()
    if recording is not None:
        recording.act(effect)
