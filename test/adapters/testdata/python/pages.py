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
    """Returns a play with its body as bytes and all its headers, and changes the session for it."""
    found = json.loads(Path(os.environ["FIXTURE_DIR"], f"{name}.json").read_bytes())
    found["body"] = base64.b64decode(found["body"])
    found["headers"]["Played-Referer"] = request.headers.get("Referer", "none")
    if "session" in found:
        session = request.session
        played = {key: value for key, value in session.items() if key.startswith("play_")}
        found["headers"]["Played-Session"] = json.dumps(played)
        for key, value in found["session"].items():
            if value is None:
                session.pop(key, None)
            else:
                session[key] = value
    return found
