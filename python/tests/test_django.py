import unittest
from unittest.mock import Mock, patch

import django
from django.conf import settings
from django.contrib.postgres.signals import get_type_oids
from django.db import connection
from django.http import HttpResponse
from django.test import RequestFactory

from tidewire._django_database import _Recorder
from tidewire._recording import Recording, current
from tidewire.django import LiveMiddleware, _template_of

settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    TIDEWIRE_KEY="key",
    TIDEWIRE_ENABLED=True,
)
django.setup()


class DjangoTest(unittest.TestCase):
    def test_a_route_has_a_template_if_it_can_be_reversed(self):
        for route, template in [
            ("", "/"),
            ("c++/<int:pk>/<slug>", "/c++/{pk}/{slug}"),
            (r"api/tasks/(?P<pk>[^/.]+)/$", "/api/tasks/{pk}/"),
            (r"^tasks/(?P<pk>[^/.]+)\.(?P<format>[a-z0-9]+)/?$", "/tasks/{pk}.{format}"),
            (r"admin/(?P<app_label>auth|board)/$", "/admin/{app_label}/"),
            (r"<str:team>/(\d{4})/(?:page-(?P<n>\d+)/)?$", "/{team}/{_0}/page-{n}/"),
            (r"^tasks|jobs$", None),
            (r"^(?i:tasks)$", None),
        ]:
            with self.subTest(route):
                self.assertEqual(_template_of(route), template)

    def test_the_referrer_is_restored_in_headers_that_were_read_before(self):
        headers = {"Tidewire-Live": "page", "Referer": "/self", "Tidewire-Referer": "/list"}
        request = RequestFactory().get("/", headers=headers)
        self.assertEqual(request.headers["Referer"], "/self")
        middleware = LiveMiddleware(lambda request: HttpResponse(request.headers["Referer"]))
        self.assertEqual(middleware(request).content, b"/list")

    def test_the_lookup_of_types_is_not_recorded(self):
        recording = Recording()
        self.addCleanup(current.reset, current.set(recording))
        with patch("django.contrib.postgres.signals.connections") as connections:
            get_type_oids("default", "hstore")
        sql, params = connections["default"].cursor().__enter__().execute.call_args.args
        _Recorder(connection)(Mock(), sql, params, False, None)
        self.assertEqual(recording.statements, {})
