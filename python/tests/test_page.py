import gzip
import unittest

from tidewire._page import MAX_PAGE_BYTES, find_page, nonce_of

SCRIPT = '<script src="/s"></script>'
META = '<meta name="tidewire" content="t" data-url="/">'


def tagged(body, encoding=""):
    return find_page(body, encoding).with_tags("/s", "", "t", "/")


class PageTest(unittest.TestCase):
    def test_the_script_follows_the_first_run(self):
        for page in [
            '<HEAD lang="en">{}</HEAD >',
            "<head>{}<html>",
            "<html>{}<p><head>",
            "<p>" * 10 + "<!-- -->" * 20 + "<html>{}",
        ]:
            with self.subTest(page):
                body = tagged(page.format("").encode())
                self.assertEqual(body.decode(), page.format(SCRIPT) + META)

    def test_a_huge_unclosed_part_is_read_once(self):
        # A scan in quadratic time would not end.
        for beginning, part in [
            (b"<!--", b"<!-"),
            (b"<script>", b"<script>"),
            (b"<a ", b"<a b= "),
            (b'<a b="', b"=' "),
            (b"<a b=", b" "),
        ]:
            with self.subTest(beginning):
                self.assertIsNone(find_page(beginning + part * 500_000, ""))

    def test_other_bodies_are_no_pages(self):
        for body, encoding in [
            (b"<header></head>", ""),
            (b"text<head>", ""),
            (b"<head></head>", "br"),
            (b"<head></head>", "gzip"),
            (gzip.compress(b"<head></head>" + bytes(MAX_PAGE_BYTES)), "gzip"),
        ]:
            with self.subTest(body[:20]):
                self.assertIsNone(find_page(body, encoding))

    def test_the_nonce_is_that_for_scripts(self):
        for policy, nonce in [
            ("default-src 'nonce-a'", "a"),
            ("default-src 'nonce-a'; script-src 'self' 'nonce-b' 'nonce-c'", "b"),
            ("script-src 'self'; style-src 'nonce-a'", ""),
            ("script-src 'nonce-\"><'", ""),
        ]:
            with self.subTest(policy):
                self.assertEqual(nonce_of(policy), nonce)

    def test_a_compressed_page_has_a_random_length(self):
        body = gzip.compress(b"<head></head>")
        self.assertGreater(len({len(tagged(body, "gzip")) for _ in range(20)}), 1)
