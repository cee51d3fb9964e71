"""Finds the head of an HTML page, and adds Tidewire's two tags to it."""

import gzip
import html
import io
import re
import secrets
import zlib
from dataclasses import dataclass

MAX_PAGE_BYTES = 16 << 20

# Comments and scripts are matched whole, since a tag in their text is not the page's own.
_TAG = re.compile(
    rb"<!--.*?(?:-->|\Z)|<script\b.*?(?:</script|\Z)"
    rb"|(?P<start><head(?:\s[^<>]*)?>)|(?P<end></head\s*>)",
    re.IGNORECASE | re.DOTALL,
)


@dataclass
class Page:
    """A page without compression, and the offsets between which its head has its content."""

    markup: bytes
    start: int
    end: int
    is_gzip: bool

    def with_tags(self, script_url: str, policy: str, ticket: str, public_url: str) -> bytes:
        """Returns the body with the tags, compressed as it was before."""
        script = f'<script src="{html.escape(script_url)}"{_nonce_of(policy)}></script>'
        meta = f'<meta name="tidewire" content="{ticket}" data-url="{html.escape(public_url)}">'
        head = _ascii(script) + self.markup[self.start : self.end] + _ascii(meta)
        body = self.markup[: self.start] + head + self.markup[self.end :]
        return _compress(body) if self.is_gzip else body


def find_page(body: bytes, encoding: str) -> Page | None:
    """Returns the page in a body of HTML, or None if it has no head or cannot be read."""
    is_gzip = encoding == "gzip"
    if is_gzip:
        try:
            body = gzip.GzipFile(fileobj=io.BytesIO(body)).read(MAX_PAGE_BYTES + 1)
        except (OSError, EOFError, zlib.error):
            return None
    if encoding not in ("", "identity", "gzip") or len(body) > MAX_PAGE_BYTES:
        return None
    start = None
    for tag in _TAG.finditer(body):
        if tag["start"] and start is None:
            start = tag.end()
        elif tag["end"] and start is not None:
            return Page(body, start, tag.start(), is_gzip)
    return None


def _nonce_of(policy: str) -> str:
    """Returns the attribute with which a Content-Security-Policy allows a script, or nothing."""
    for directive in ("script-src-elem", "script-src", "default-src"):
        found = re.search(rf"(?:^|[;,])\s*{directive}\s[^;,]*?'nonce-([\w+/=-]+)'", policy, re.I)
        if found:
            return f' nonce="{found[1]}"'
    return ""


def _ascii(tag: str) -> bytes:
    return tag.encode("ascii", "xmlcharrefreplace")


def _compress(body: bytes) -> bytes:
    """Returns gzip with a file name of random length, which is Django's defence against BREACH."""
    output = io.BytesIO()
    with gzip.GzipFile("a" * secrets.randbelow(100), "wb", 6, output, mtime=0) as file:
        file.write(body)
    return output.getvalue()
