"""What the fixtures of Django and FastAPI have in common."""

POLICY = "style-src 'nonce-c3R5bGU='; script-src 'nonce-c2NyaXB0'"
JSON_HEADERS = {"CDN-Cache-Control": "max-age=60"}
PAGE_HEADERS = {
    "plain": {"Cache-Control": "private, max-age=60"},
    "nonce": {"Content-Security-Policy": POLICY},
    "etag": {"ETag": '"v1"'},
    "attachment": {"Content-Disposition": "attachment"},
}
EVENT = "data: 1\n\n"
MAX_EVENTS = 2400


def render(kind, titles):
    """Returns the body and the headers of a kind of page."""
    markup = f"<p>{','.join(titles)}</p>"
    if kind != "fragment":
        markup = (
            f"<!doctype html><html><head><title>Café</title></head><body>{markup}</body></html>"
        )
    charset = "iso-8859-1" if kind == "latin1" else "utf-8"
    headers = {"Content-Type": f"text/html; charset={charset}", **PAGE_HEADERS.get(kind, {})}
    return markup.encode(charset), headers
