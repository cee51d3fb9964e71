import unittest
from unittest.mock import Mock, patch

from tidewire._client import Answer, Route
from tidewire._exchange import Adapter, Exchange, Reply
from tidewire._late import MAX_ROUTES, MAX_WRITES, MEMORY_SECONDS, LateMemory
from tidewire._recording import Write
from tidewire._settings import Settings

ROUTE = Route("/", is_template=True)


class LateMemoryTest(unittest.TestCase):
    def test_a_route_keeps_its_effect_and_its_last_writes(self):
        memory = LateMemory()
        writes = [Write(str(i), "") for i in range(MAX_WRITES + 1)]
        for action in ["mail", *writes, writes[1]]:
            memory.add(ROUTE, action)
        self.assertEqual(memory.of(ROUTE), ["mail", *writes[2:], writes[1]])

    def test_the_oldest_route_is_forgotten(self):
        memory = LateMemory()
        for route in [*range(MAX_ROUTES), 0, MAX_ROUTES]:
            memory.add(route, "job")
        self.assertEqual([memory.of(0), memory.of(1)], [["job"], []])

    def test_each_action_expires_by_itself(self):
        memory = LateMemory()
        with patch("time.monotonic", side_effect=[0, 1, MEMORY_SECONDS]):
            memory.add(ROUTE, Write("DELETE", ""))
            memory.add(ROUTE, "mail")
            self.assertEqual(memory.of(ROUTE), ["mail"])


class ReportTest(unittest.TestCase):
    def setUp(self):
        self.enterContext(patch("tidewire._late._in_background", lambda report: report()))
        self.adapter = Adapter(Settings(key="key"), "")
        self.adapter.client = Mock()
        self.ask = self.adapter.client.ask
        self.ask.return_value = Answer("t")

    def begin(self):
        exchange = Exchange(self.adapter, {}.get, "", "/", "")
        exchange.recording.add("SELECT 1", None, "")
        return exchange

    def finish(self, exchange):
        reply = Reply(200, {"content-type": "text/html"}, b"<head>")
        exchange.finish(reply, ROUTE)
        return reply.headers["Tidewire-Ticket"]

    def reports(self):
        calls = [call for call in self.ask.call_args_list if call.kwargs.get("late_for") == "t"]
        return [(call.args[0].writes, call.args[0].effect) for call in calls]

    def test_each_report_has_all_that_the_page_lacked(self):
        self.adapter.late_memory.add(ROUTE, Write("UPDATE known", "{}"))
        exchange = self.begin()
        self.finish(exchange)
        for sql in ["SELECT 2", "UPDATE known", "DELETE a", "DELETE a"]:
            exchange.recording.add(sql, None, "")
        exchange.recording.act("mail")
        self.assertEqual(self.reports(), [({"DELETE a"}, None), ({"DELETE a"}, "mail")])

    def test_a_write_during_the_call_is_reported_after_it(self):
        def answer(*_, **__):
            exchange.recording.add("DELETE a", None, "")
            return Answer("t")

        exchange = self.begin()
        self.ask.side_effect = answer
        self.finish(exchange)
        self.assertEqual(self.reports(), [({"DELETE a"}, None)])

    def test_a_page_without_a_ticket_is_only_remembered(self):
        self.ask.return_value = Answer("none")
        exchange = self.begin()
        self.assertEqual(self.finish(exchange), "none")
        exchange.recording.add("DELETE a", None, "")
        self.assertEqual(self.ask.call_count, 1)
        self.assertEqual(self.finish(self.begin()), "paused")

    def test_nothing_counts_after_the_end(self):
        exchange = self.begin()
        self.finish(exchange)
        exchange.recording.end()
        exchange.recording.add("DELETE a", None, "")
        self.assertEqual(self.adapter.late_memory.of(ROUTE), [])

    def test_an_effect_pauses_whatever_tidewire_answers(self):
        exchange = self.begin()
        exchange.recording.act("job")
        self.assertEqual(self.finish(exchange), "paused")
