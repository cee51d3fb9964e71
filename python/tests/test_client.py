import json
import os
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from unittest.mock import patch

from tidewire._client import Client, Route, _SlowWaits, _UnusableError
from tidewire._recording import Recording
from tidewire._settings import Settings


class Handler(BaseHTTPRequestHandler):
    """Answers with the client's port as the ticket, which therefore identifies the connection."""

    protocol_version = "HTTP/1.1"

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        body = self.server.answer or json.dumps({"ticket": str(self.client_address[1])}).encode()
        self.close_connection = self.server.closes
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


class ClientTest(unittest.TestCase):
    def setUp(self):
        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.answer = None
        self.server.closes = False
        threading.Thread(target=self.server.serve_forever, args=[0.01]).start()
        self.addCleanup(self.server.server_close)
        self.addCleanup(self.server.shutdown)
        # No test depends on the speed of the machine.
        limits = {"TIMEOUT_SECONDS": 120, "SLOW_SECONDS": 120, "PAUSE_SECONDS": 0}
        self.enterContext(patch.multiple("tidewire._client", **limits))
        self.settings = Settings(url=f"http://127.0.0.1:{self.server.server_port}", key="key")
        self.client = Client(self.settings)

    def ticket(self):
        return self.client.ask(Recording(), Route("/", is_template=True), is_page=False).ticket

    def test_a_connection_is_used_again_but_not_by_a_forked_process(self):
        first = self.ticket()
        self.assertEqual(self.ticket(), first)
        child = os.fork()
        if child == 0:
            os._exit(self.ticket() in (first, "none"))
        self.assertEqual(os.waitpid(child, 0)[1], 0)
        self.assertEqual(self.ticket(), first)

    def test_a_connection_that_the_server_has_closed_is_replaced(self):
        self.server.closes = True
        self.assertNotIn("none", [self.ticket() for _ in range(3)])

    def test_a_wrong_answer_gives_none(self):
        for answer in [
            b"<html>",
            b"[]",
            b"{}",
            b'{"ticket":1}',
            b'{"ticket":""}',
            b'{"ticket":"\\"><"}',
            b'{"ticket":"paused","watch":"\\"><"}',
        ]:
            self.server.answer = answer
            self.client = Client(self.settings)
            with self.subTest(answer), self.assertLogs("tidewire") as logs:
                self.assertEqual([self.ticket(), self.ticket()], ["none", "none"])
                self.assertEqual(len(logs.output), 1)

    def test_slow_answers_give_none(self):
        limits = patch.multiple("tidewire._client", SLOW_SECONDS=-1, MAX_WAITED_SECONDS=-1)
        with limits, self.assertLogs("tidewire") as logs:
            self.assertEqual([self.ticket(), self.ticket()], ["none", "none"])
        self.assertEqual(len(logs.output), 1)
        self.assertIn("slow answers", logs.output[0])


class SlowWaitsTest(unittest.TestCase):
    def test_each_thread_has_its_own_sum(self):
        waits = _SlowWaits()
        waits.add(0, 1.2)
        with ThreadPoolExecutor() as pool:
            pool.submit(waits.add, 2, 2.2).result()
        self.assertRaises(_UnusableError, waits.add, 2, 2.2)

    def test_quick_and_old_waits_do_not_count(self):
        waits = _SlowWaits()
        waits.add(0, 1.24)
        waits.add(2, 2.04)
        waits.add(5, 6.24)
