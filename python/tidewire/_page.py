"""Tells a whole HTML document from a fragment, and adds Tidewire's two tags to it."""

import gzip
import html
import io
import re
import secrets
import zlib
from dataclasses import dataclass

MAX_PAGE_BYTES = 16 << 20
MAX_STRAY_TAGS = 10

_BEGINNING = re.compile(rb"(?:\xef\xbb\xbf)?\s*+<")
# Comments, scripts and fields are matched whole, since a tag in their text is not the page's own.
# The possessive `*+` keeps no state for backtracking, which would grow with an unclosed tag.
_TAG = re.compile(
    rb"(?P<comment><!--).*?(?:-->|\Z)|<script\b.*?(?:</script|\Z)|<textarea\b.*?(?:</textarea|\Z)"
    rb"""|<(?P<name>[!a-z][^\s/>]*)(?:[^=>]+|=\s*+"[^"]*+"|=\s*+'[^']*+'|=)*+(?:>|\Z)""",
    re.IGNORECASE | re.DOTALL,
)


@dataclass
class Page:
    """A page without compression, and the offset at which the script's tag belongs."""

    markup: bytes
    offset: int
    is_gzip: bool

    def with_tags(
        self, script_url: str, nonce: str, ticket: str, public_url: str, watch: str = ""
    ) -> bytes:
        """Returns the body with the tags, compressed as it was before."""
        attribute = f' nonce="{nonce}"' if nonce else ""
        script = f'<script src="{html.escape(script_url)}"{attribute}></script>'
        data = f'data-url="{html.escape(public_url)}"' + (f' data-watch="{watch}"' if watch else "")
        meta = f'<meta name="tidewire" content="{ticket}" {data}>'
        before, after = self.markup[: self.offset], self.markup[self.offset :]
        body = b"".join((before, _ascii(script), after, _ascii(meta)))
        return _compress(body) if self.is_gzip else body


def find_page(body: bytes, encoding: str) -> Page | None:
    """Returns the page in a body of HTML, or None if that is a fragment or cannot be read."""
    is_gzip = encoding == "gzip"
    if is_gzip:
        try:
            body = gzip.GzipFile(fileobj=io.BytesIO(body)).read(MAX_PAGE_BYTES + 1)
        except (OSError, EOFError, zlib.error):
            return None
    if encoding not in ("", "identity", "gzip") or len(body) > MAX_PAGE_BYTES:
        return None
    offset = _script_offset(body) if _BEGINNING.match(body) else 0
    return Page(body, offset, is_gzip) if offset else None


def nonce_of(policy: str) -> str:
    """Returns the nonce with which a Content-Security-Policy allows a script, or nothing."""
    if not policy:
        return ""
    for directive in ("script-src-elem", "script-src", "default-src"):
        found = re.search(rf"(?:^|[;,])\s*{directive}\s[^;,]*?'nonce-([\w+/=-]+)'", policy, re.I)
        if found:
            return found[1]
    return ""


def _script_offset(body: bytes) -> int:
    """Returns the end of the first run of the tags !doctype, html and head, or 0 if there is none.

    In `<br><!doctype html><html><title>`, that is after `<html>`, and `<br>` is a stray tag.
    """
    offset = 0
    strays = 0
    for tag in _TAG.finditer(body):
        if tag["comment"]:
            continue
        name = (tag["name"] or b"").lower()
        if name == b"head":
            return tag.end()
        if name in (b"!doctype", b"html"):
            offset = tag.end()
        elif offset or strays == MAX_STRAY_TAGS:
            break
        else:
            strays += 1
    return offset


def _ascii(tag: str) -> bytes:
    return tag.encode("ascii", "xmlcharrefreplace")


def _compress(body: bytes) -> bytes:
    """Returns gzip with a file name of random length, which is Django's defence against BREACH."""
    output = io.BytesIO()
    with gzip.GzipFile("a" * secrets.randbelow(100), "wb", 6, output, mtime=0) as file:
        file.write(body)
    return output.getvalue()
