import gzip
import json
import unittest
from base64 import b64encode
from unittest.mock import patch

from fastapi import FastAPI

from tidewire import ASGIMiddleware
from tidewire._client import Answer, Client
from tidewire._exchange import SCRIPT
from tidewire._recording import current

PAGE = b"<head></head>"
HTML = (b"content-type", b"text/html")


class ASGITest(unittest.IsolatedAsyncioTestCase):
    def setUp(self):
        self.ask = self.enterContext(patch.object(Client, "ask", return_value=Answer("t")))

    async def serve(self, headers, parts, ends=True, path="/", root=""):
        """Returns the headers and the body that leave the middleware, for a response in parts."""

        async def app(scope, receive, send):
            current.get().add("SELECT 1", None, "")
            await send({"type": "http.response.start", "status": 200, "headers": headers})
            for part in parts:
                await send({"type": "http.response.body", "body": part, "more_body": True})
            if ends:
                await send({"type": "http.response.body"})

        return await self.get(app, path=path, root_path=root)

    async def get(self, app, **scope):
        async def collect(message):
            sent.append(message)

        sent = []
        scope = {"type": "http", "method": "GET", "headers": [], "query_string": b"", **scope}
        await ASGIMiddleware(app, key="key")(scope, None, collect)
        return sent[0]["headers"], b"".join(message.get("body", b"") for message in sent)

    async def test_the_script_is_below_the_root(self):
        _, body = await self.serve([], [], path="/a/_tidewire/script", root="/a")
        self.assertEqual(body, SCRIPT)

    async def test_the_root_never_names_another_origin(self):
        for root, want in [
            ("/a/", "/a"),
            ("//host", "/host"),
            ("/\\host", "/%5Chost"),
            ("/\t/host", "/%09/host"),
            ("https://host", "/https%3A//host"),
            ('/é"', "/%C3%A9%22"),
        ]:
            with self.subTest(root):
                _, body = await self.serve([HTML, (b"content-length", b"13")], [PAGE], root=root)
                self.assertIn(f'src="{want}/_tidewire/script"', body.decode())

    async def test_a_template_has_no_value_of_the_request(self):
        inner = FastAPI()
        inner.get("/tasks/{pk:int}")(lambda: current.get().add("SELECT 1", None, ""))
        app = FastAPI()
        app.mount("/v1", inner)
        app.mount("/of/{team}", inner)
        for path, want in [
            ("/a/v1/tasks/7", ("/v1/tasks/{pk}", True)),
            ("/a/of/red/tasks/7", ("/a/of/red/tasks/7", False)),
        ]:
            with self.subTest(path):
                await self.get(app, path=path, root_path="/a", headers=[(b"tidewire-live", b"1")])
                self.assertEqual(self.ask.call_args.args[1], want)

    async def test_cookies_keep_their_own_lines(self):
        cookies = [(b"set-cookie", b"a=1"), (b"set-cookie", b"b=2")]
        headers, body = await self.serve([HTML, (b"content-length", b"13"), *cookies], [PAGE])
        self.assertEqual([pair for pair in headers if pair[0] == b"set-cookie"], cookies)
        self.assertIn((b"content-length", str(len(body)).encode()), headers)

    async def test_a_refresh_sets_only_a_session_that_is_saved(self):
        def cookie(session):
            return b64encode(json.dumps(session).encode()) + b".time.signature"

        async def app(scope, receive, send):
            await send({"type": "http.response.start", "status": 200, "headers": lines})
            await send({"type": "http.response.body", "more_body": is_stream})

        for old, new, is_saved in [
            (cookie({"step": 1}), cookie({"step": 2}), False),
            (cookie({"step": 1}), cookie({"step": 1, "csrf": "a"}), True),
            (cookie({"step": 1}), b"null", True),
            (cookie({"flash": ["Saved"]}), b"null", False),
            (b"", cookie({"step": 1}), True),
            (b"\xff", cookie({"step": 1}), True),
            (b"opaque-1", b"opaque-2", True),
        ]:
            others = [(b"set-cookie", b"a=1"), (b"set-cookie", b"my_session=2")]
            lines = [(b"set-cookie", b"session=" + new + b"; path=/"), *others]
            sent = [(b"tidewire-live", b"page"), (b"cookie", b"a=0; session=" + old)]
            for is_stream in [False, True]:
                with self.subTest(old=old, new=new, is_stream=is_stream):
                    headers, _ = await self.get(app, path="/", headers=sent)
                    cookies = [pair for pair in headers if pair[0] == b"set-cookie"]
                    self.assertEqual(cookies, lines if is_saved else others)

    async def test_streams_and_files_pass_before_they_end(self):
        compressed = gzip.compress(PAGE)
        for extra, parts in [
            ([], [PAGE]),
            ([(b"content-encoding", b"gzip")], [compressed] * 3),
            ([(b"content-length", b"99"), (b"accept-ranges", b"bytes")], [PAGE]),
            ([(b"content-length", b"99000000")], [PAGE]),
        ]:
            with self.subTest(extra):
                headers, body = await self.serve([HTML, *extra], parts, ends=False)
                self.assertEqual(body, b"".join(parts))
                self.assertNotIn(b"tidewire-ticket", dict(headers))
