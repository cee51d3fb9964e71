import os
import unittest
from unittest.mock import patch

from tidewire._settings import Settings


class SettingsTest(unittest.TestCase):
    def setUp(self):
        self.enterContext(patch.dict(os.environ, TIDEWIRE_KEY="", TIDEWIRE_ENABLED=""))

    def test_the_option_overrides_the_variable_and_that_overrides_the_test_mode(self):
        for option, variable, is_test, want in [
            (None, "", False, True),
            (None, "", True, False),
            (None, "true", True, True),
            (None, "0", False, False),
            (False, "1", False, False),
            (True, "false", True, True),
        ]:
            os.environ["TIDEWIRE_ENABLED"] = variable
            with self.subTest(option=option, variable=variable, is_test=is_test):
                self.assertEqual(Settings(key="key", enabled=option).is_on(is_test=is_test), want)

    def test_a_missing_key_is_logged_once_but_not_in_tests(self):
        settings = Settings()
        with self.assertNoLogs("tidewire"):
            self.assertFalse(settings.is_on(is_test=True))
        with self.assertLogs("tidewire") as logs:
            self.assertFalse(settings.is_on(is_test=False) or settings.is_on(is_test=False))
        self.assertEqual("".join(logs.output).count("TIDEWIRE_KEY"), 1)

    def test_a_wrong_setting_is_named(self):
        for options, name in [
            ({"url": "127.0.0.1:8080"}, "TIDEWIRE_URL"),
            ({"key": "a\nb"}, "TIDEWIRE_KEY"),
            ({"enabled": "yes"}, "TIDEWIRE_ENABLED"),
            ({"skip": "/reports"}, "skip"),
            ({"skip": ["reports"]}, "skip"),
            ({"cached_pages": "/scores"}, "cached_pages"),
        ]:
            with self.subTest(options), self.assertRaisesRegex(ValueError, name):
                Settings(**options)
