import json
import unittest
from datetime import date
from uuid import UUID

from tidewire._recording import MAX_BYTES, Recording

UNKNOWN = {"sql": ""}


def recorded(*statements):
    recording = Recording()
    for statement in statements:
        recording.add(*statement)
    return [json.loads(text) for text in recording.statements]


class RecordingTest(unittest.TestCase):
    def test_placeholders_become_those_of_the_database(self):
        for given, sql, params in [
            (("a = %s AND b = %s", [1, 2], "$"), "a = $1 AND b = $2", [1, 2]),
            (("a = %s AND b = %s", (1, 2), "?"), "a = ? AND b = ?", [1, 2]),
            (("%(y)s, %(x)s, %(y)s", {"x": 1, "y": 2, "z": 3}, "?"), "?, ?, ?", [2, 1, 2]),
            (("LIKE '%%s' AND %s", [1], "$"), "LIKE '%s' AND $1", [1]),
            (("LIKE '%s%%'", None, "$"), "LIKE '%s%%'", []),
            (("LIKE '%s' AND $1", [1], ""), "LIKE '%s' AND $1", [1]),
            (("SET a = %s, b = %(b)s", ..., "$"), "SET a = $1, b = $2", [{}, {}]),
        ]:
            with self.subTest(given):
                self.assertEqual(recorded(given), [{"sql": sql, "params": params}])

    def test_values_are_exact_or_unknown(self):
        for value, want in [
            (2**63 - 1, 2**63 - 1),
            (UUID(int=1), "00000000-0000-0000-0000-000000000001"),
            (date(2030, 1, 2), "2030-01-02"),
            ((1, None, "é"), [1, None, "é"]),
            ([1, b"a"], {}),
            ("a" * 1001, {}),
            (float("nan"), {}),
            (object(), {}),
        ]:
            with self.subTest(want):
                self.assertEqual(recorded(("?", [value], ""))[0]["params"], [want])

    def test_an_unreadable_statement_is_unknown(self):
        for given in [("%s %s", [1]), ("%(a)s", [1]), ("%s", {}), (b"1", []), ("%s", [10**5000])]:
            with self.subTest(given[0]):
                self.assertEqual(recorded((*given, "$")), [UNKNOWN])

    def test_repetitions_do_not_count_towards_the_size(self):
        large = ("a" * (MAX_BYTES // 2), [], "")
        self.assertEqual(len(recorded(large, large, large)), 1)
        self.assertEqual(recorded(large, ("b" * (MAX_BYTES // 2), [], ""))[1], UNKNOWN)

    def test_a_write_that_cannot_be_sent_is_a_call(self):
        for given in [("DELETE %s", [], "$"), ("/* a */ DELETE " + "a" * MAX_BYTES, [], "")]:
            recording = Recording()
            recording.add(*given)
            self.assertEqual(list(recording.statements), ['{"sql":"CALL"}'])
            self.assertEqual(recording.writes, {"CALL"})
