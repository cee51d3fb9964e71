import time
import unittest
from datetime import date

from tidewire._session import MAX_TEXTS, MAX_VALUES, Change, judge

OLD = "first-token-0123456789"
NEW = "second-token-0123456789"
SAVED, DROPPED, SECRET = (True, False), (False, False), (False, True)


class SessionTest(unittest.TestCase):
    def check(self, kind, rows):
        for before, after, body, want in rows:
            with self.subTest(before=str(before)[:80], after=str(after)[:80], body=body):
                verdict = judge(Change(before, after), kind, "/list?q=red boats", body.encode())
                self.assertEqual(verdict, want)

    def test_a_load_has_a_secret_only_if_it_shows_a_text_whose_key_has_gone(self):
        rows = [
            ({"key": "é1"}, {}, "é1", (True, True)),
            ({"key": "a'b"}, {}, "a&#x27;b", (True, True)),
            ({"codes": ["abc"]}, {"codes": None}, "abc", (True, True)),
            ({"key": "a'b"}, {}, "a", SAVED),
            ({"key": "<>"}, {}, "", SAVED),
            ({"key": "abc"}, {"key": {}}, "abc", SAVED),
            ({}, {"key": NEW}, NEW, SAVED),
            ({"key": ""}, {}, "page", SAVED),
            ({"key": 123456}, {}, "123456", SAVED),
            ({"key": "\ud800x"}, {}, "page", SAVED),
            ({"q": "red boats"}, {}, "red boats", SAVED),
            ({"next": "https://a.example"}, {}, "https://a.example", SAVED),
            ({"at": "2027-01-01 10:00"}, {}, "2027-01-01 10:00", SAVED),
            ({"_messages": ["Saved"]}, {}, "Saved", SAVED),
            ({"XSRF": {"form": "abc"}, "_token": "abc"}, {}, "abc", SAVED),
            ({"api_token": "abc"}, {}, "abc", (True, True)),
        ]
        self.check("load", rows)

    def test_a_refresh_saves_only_tokens(self):
        rows = [
            ({}, {"key": "123456"}, "123456", SECRET),
            ({}, {"key": "12345"}, "12345", DROPPED),
            ({}, {"key": "123456", "csrf": "a"}, "123456", SECRET),
            ({"a": ["123456"]}, {"a": ["123456"], "b": "123456"}, "123456", DROPPED),
            ({"key": OLD}, {"key": NEW}, "page", SAVED),
            ({"key": OLD}, {"key": NEW}, "", SAVED),
            ({"key": OLD}, {"key": NEW[:19]}, "page", DROPPED),
            ({"key": None}, {"key": NEW}, "page", DROPPED),
            ({"a": OLD, "b": NEW}, {"a": NEW, "b": NEW}, NEW, DROPPED),
            ({"_csrftoken": "a"}, {"_csrftoken": "b"}, "b", SAVED),
            ({"_csrftoken": "a"}, {"_csrftoken": "a", "step": 2}, "a", DROPPED),
        ]
        self.check("refresh", rows)

    def test_json_saves_all_but_times_and_the_ageing_of_messages(self):
        now = time.time()
        rows = [
            ({"cart": [1]}, {"cart": [1, 2]}, "", SAVED),
            ({}, {"cart": {}}, "", SAVED),
            ({}, {"cart": None}, "", SAVED),
            ({}, {"count": 10**400}, "", SAVED),
            ({}, {"day": "2027-01-01"}, "", SAVED),
            ({"at": now - 9}, {"at": now}, "", DROPPED),
            ({}, {"a": {"at": now}}, "", SAVED),
            ({"at": now, "on": date.min}, {"at": int(now * 1000), "on": date.today()}, "", DROPPED),
            ({}, {"at": now}, "", SAVED),
            ({"flash": ["a"]}, {"flash": []}, "", DROPPED),
            ({"flash": ["a"]}, {"flash": ["a", "a"]}, "", SAVED),
        ]
        self.check("json", rows)

    def test_the_work_is_limited(self):
        large = {"ids": list(range(MAX_VALUES))}
        circle = {}
        circle["self"] = circle
        texts = {f"key{i}": f"text-{i:03}" for i in range(MAX_TEXTS + 1)}
        rows = [
            (large, large, "", DROPPED),
            (large, {**large, "step": 2}, "", SAVED),
            ({}, circle, "", SAVED),
            ({}, texts, f"text-{MAX_TEXTS:03}", DROPPED),
        ]
        self.check("refresh", rows)
