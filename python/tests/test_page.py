import gzip
import unittest

from tidewire._page import MAX_PAGE_BYTES, find_page

SCRIPT = '<script src="/s"></script>'
META = '<meta name="tidewire" content="t" data-url="/">'


def tagged(body, encoding="", policy=""):
    return find_page(body, encoding).with_tags("/s", policy, "t", "/")


class PageTest(unittest.TestCase):
    def test_tags_go_into_the_real_head(self):
        for page in [
            '<HEAD lang="en">{}{}</HEAD >',
            "<!-- <head></head> --><head>{}{}</head>",
            '<head>{}<script>write("<head></head>")</script>{}</head>',
            "<head>{}{}</head><header><head></head>",
        ]:
            with self.subTest(page):
                self.assertEqual(
                    tagged(page.format("", "").encode()).decode(), page.format(SCRIPT, META)
                )

    def test_other_bodies_are_no_pages(self):
        for body, encoding in [
            (b"<header></head>", ""),
            (b"</head><head>", ""),
            (b"<head></head>", "br"),
            (b"<head></head>", "gzip"),
            (gzip.compress(b"<head></head>" + bytes(MAX_PAGE_BYTES)), "gzip"),
        ]:
            with self.subTest(body[:20]):
                self.assertIsNone(find_page(body, encoding))

    def test_the_nonce_is_that_for_scripts(self):
        for policy, attribute in [
            ("default-src 'nonce-a'", ' nonce="a"'),
            ("default-src 'nonce-a'; script-src 'self' 'nonce-b' 'nonce-c'", ' nonce="b"'),
            ("script-src 'self'; style-src 'nonce-a'", ""),
            ("script-src 'nonce-\"><'", ""),
        ]:
            with self.subTest(policy):
                self.assertIn(f'"/s"{attribute}>', tagged(b"<head></head>", "", policy).decode())

    def test_a_compressed_page_has_a_random_length(self):
        body = gzip.compress(b"<head></head>")
        self.assertGreater(len({len(tagged(body, "gzip")) for _ in range(20)}), 1)
