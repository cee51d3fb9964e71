import pickle
import tempfile
import unittest
from importlib import import_module
from unittest.mock import Mock, patch

import django
from asgiref.sync import async_to_sync
from django.apps import apps
from django.conf import settings
from django.contrib import messages
from django.contrib.messages.middleware import MessageMiddleware
from django.contrib.postgres.signals import get_type_oids
from django.contrib.sessions.middleware import SessionMiddleware
from django.core import mail
from django.core.signals import request_finished
from django.db import connection
from django.http import HttpResponse
from django.test import RequestFactory, override_settings

from tidewire._client import Answer, Client
from tidewire._django_database import _Recorder
from tidewire._django_effects import _watch_celery
from tidewire._recording import Recording, current
from tidewire.django import LiveMiddleware, _template_of

settings.configure(
    DATABASES={
        "default": {
            "ENGINE": "django.db.backends.sqlite3",
            "NAME": "file:tests?mode=memory&cache=shared",
        }
    },
    INSTALLED_APPS=["django.contrib.sessions"],
    SECRET_KEY="only for tests",
    EMAIL_BACKEND="django.core.mail.backends.dummy.EmailBackend",
    TIDEWIRE_KEY="key",
    TIDEWIRE_ENABLED=True,
)
django.setup()

OLD = {"token": "first-token-0123456789"}
NEW = {"token": "second-token-0123456789"}
Session = apps.get_model("sessions.Session")


def setUpModule():
    with connection.schema_editor() as editor:
        editor.create_model(Session)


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


class RequestTest(unittest.TestCase):
    def setUp(self):
        self.enterContext(patch.object(Client, "ask", return_value=Answer("t")))
        self.cookies = {}

    def visit(self, view, live=None, text=""):
        """Requests a page that shows a text, and keeps the response's cookies."""

        def respond(request):
            view(request)
            return HttpResponse(f"<head>{text}")

        request = RequestFactory().get("/", headers={"Tidewire-Live": live} if live else {})
        request.COOKIES = dict(self.cookies)
        response = LiveMiddleware(SessionMiddleware(MessageMiddleware(respond)))(request)
        self.cookies.update({name: cookie.value for name, cookie in response.cookies.items()})
        return response

    def stored(self):
        return import_module(settings.SESSION_ENGINE).SessionStore(self.cookies["sessionid"]).load()

    def for_each_engine(self, check):
        """Runs a check with the session OLD."""
        folder = self.enterContext(tempfile.TemporaryDirectory())
        for engine in ["db", "cached_db", "cache", "file", "signed_cookies"]:
            for saves_always in [False, True]:
                options = {
                    "SESSION_ENGINE": f"django.contrib.sessions.backends.{engine}",
                    "SESSION_SAVE_EVERY_REQUEST": saves_always,
                    "SESSION_FILE_PATH": folder,
                }
                with self.subTest(engine, saves_always=saves_always), override_settings(**options):
                    self.cookies = {}
                    self.visit(lambda request: request.session.update(OLD), "page")
                    check()

    def test_a_change_is_saved_as_the_rules_say(self):
        def save_early(request):
            async_to_sync(request.session.aupdate)(NEW)
            async_to_sync(request.session.asave)()
            request.session.save()

        def log_in(request):
            request.session.cycle_key()
            request.session["user"] = 1

        for view, live, text, want, acted in [
            (lambda request: request.session.update(NEW), "page", "", NEW, None),
            (lambda request: request.session.update(NEW), "page", NEW["token"], OLD, "secret"),
            (save_early, "page", NEW["token"], OLD, "secret"),
            (lambda request: request.session.update({"step": 2}), "page", "", OLD, None),
            (lambda request: request.session.update({"a": 2}), "1", "", OLD | {"a": 2}, None),
            (lambda request: request.session.clear(), "1", "", {}, None),
            (lambda request: request.session.flush(), "page", "", {}, None),
            (lambda request: request.session.pop("token"), None, OLD["token"], {}, "secret"),
            (log_in, "page", "", OLD | {"user": 1}, None),
            (lambda request: None, "1", "", OLD, None),
        ]:

            def check(view=view, live=live, text=text, want=want, acted=acted):
                response = self.visit(view, live, text)
                self.assertEqual(self.stored(), want)
                self.assertEqual(response.headers.get("Tidewire-Acted"), acted)
                self.assertEqual("sessionid" in response.cookies, want != OLD)
                if want not in (OLD, {}):
                    self.assertTrue(response.cookies["sessionid"]["httponly"])

            with self.subTest(live=live, text=text, want=want):
                self.for_each_engine(check)

    def test_json_adds_its_messages_to_the_stored_ones(self):
        def read(request):
            seen.append([str(message) for message in messages.get_messages(request)])

        for storage in ["session.SessionStorage", "fallback.FallbackStorage"]:
            seen = []
            path = f"django.contrib.messages.storage.{storage}"
            with self.subTest(storage), override_settings(MESSAGE_STORAGE=path):
                for live in [None, "page", "1"]:
                    self.visit(lambda request, text=str(live): messages.info(request, text), live)
                for live in ["page", "1", None]:
                    self.visit(read, live)
                self.assertEqual(seen, [[], [], ["None", "1"]])

    def test_a_session_that_the_application_does_not_use_is_not_loaded(self):
        self.visit(lambda request: request.session.update(OLD))
        with patch("django.contrib.sessions.backends.db.SessionStore.load") as load:
            for live in [None, "page", "1"]:
                self.assertNotIn("Cookie", self.visit(Mock(), live).get("Vary", ""))
        load.assert_not_called()

    def test_a_refresh_does_not_revive_a_session_that_has_ended(self):
        def rotate_during_logout(request):
            request.session.update(NEW)
            Session.objects.all().delete()

        self.visit(lambda request: request.session.update(OLD))
        self.assertNotIn("sessionid", self.visit(rotate_during_logout, "page").cookies)
        self.assertFalse(Session.objects.exists())

    def test_each_way_to_send_mail_is_seen(self):
        message = ("Subject", "Text", "ann@example.com", ["bob@example.com"])
        for send in [
            lambda _: mail.send_mail(*message),
            lambda _: mail.send_mass_mail([message]),
            lambda _: mail.EmailMultiAlternatives(*message).send(),
        ]:
            self.assertEqual(self.visit(send)["Tidewire-Acted"], "mail")

    def test_celery_is_watched_once_it_has_been_imported(self):
        self.visit(Mock())
        celery = Mock()
        self.addCleanup(_watch_celery.cache_clear)
        connect = celery.before_task_publish.connect
        with patch.dict("sys.modules", {"celery": celery, "celery.signals": celery}):
            response = self.visit(lambda _: connect.call_args.args[0](sender="task"))
        self.assertEqual(response["Tidewire-Acted"], "job")

    def test_a_receiver_of_request_finished_is_late(self):
        def send(**_):
            mail.send_mail("Subject", "Text", None, ["bob@example.com"])

        request_finished.connect(send)
        self.addCleanup(request_finished.disconnect, send)
        middleware = LiveMiddleware(lambda _: HttpResponse("<head>"))
        request = RequestFactory(headers={"Tidewire-Live": "page"})
        middleware(request.get("/")).close()
        self.assertEqual(middleware(request.get("/"))["Tidewire-Acted"], "mail")

    def test_an_outer_cache_can_pickle_the_response(self):
        copy = pickle.loads(pickle.dumps(self.visit(Mock(), "page")))
        copy.close()
        self.assertTrue(copy.closed)
