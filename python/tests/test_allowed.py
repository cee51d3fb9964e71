import unittest

from tidewire._allowed import MAX_FORMS, AllowedWrites


class AllowedWritesTest(unittest.TestCase):
    def test_the_form_that_was_allowed_longest_ago_is_forgotten(self):
        allowed = AllowedWrites()
        for table in [*range(MAX_FORMS), 0, MAX_FORMS]:
            allowed.add(f"UPDATE t{table} SET at = 'now' WHERE id = 1")
        self.assertTrue(allowed.has_all(["UPDATE t0 SET at = 'later' WHERE id = 22"]))
        self.assertFalse(allowed.has_all(["UPDATE t1 SET at = 'now' WHERE id = 1"]))
