"""What the fixtures of Django and FastAPI have in common."""

import base64
import json
import os
from pathlib import Path

ROOT = os.environ.get("FIXTURE_ROOT", "")
JSON_HEADERS = {"CDN-Cache-Control": "max-age=60"}
PAGE_HEADERS = {"plain": {"Cache-Control": "private, max-age=60"}, "etag": {"ETag": '"v1"'}}
EVENT = "data: 1\n\n"
MAX_EVENTS = 2400


def render(kind, titles):
    """Returns the body and the headers of a kind of page."""
    body = f"<body><p>{','.join(titles)}</p></body>"
    markup = f"<!doctype html><html><head><title>Café</title></head>{body}</html>"
    headers = {"Content-Type": "text/html; charset=utf-8", **PAGE_HEADERS.get(kind, {})}
    return markup.encode(), headers


def play(name, request):
    """Returns the statements of a play, and the body, status and headers of its response."""
    found = json.loads(Path(os.environ["FIXTURE_DIR"], f"{name}.json").read_bytes())
    headers = {**found["headers"], "Played-Referer": request.headers.get("Referer", "none")}
    return found["statements"], base64.b64decode(found["body"]), found["status"], headers
