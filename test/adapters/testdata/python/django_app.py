"""The fixture of Django, for WSGI and ASGI. Its routes below /own are for python_test.go."""

import asyncio
import gzip
import os
import time
from urllib.parse import urlsplit

import django
from django.conf import settings

import pages

# Gunicorn takes its root from this variable, and Django under ASGI from FORCE_SCRIPT_NAME.
os.environ["SCRIPT_NAME"] = pages.ROOT
url = urlsplit(os.environ["DATABASE_URL"])
database = {
    "ENGINE": "django.db.backends."
    + {"postgres": "postgresql", "mysql": "mysql", "sqlite": "sqlite3"}[url.scheme],
    "NAME": url.path if url.scheme == "sqlite" else url.path[1:],
    "USER": url.username,
    "HOST": url.hostname,
    "PORT": url.port,
    # Under ASGI, each request has a thread of its own, which cannot keep a connection.
    "CONN_MAX_AGE": 0 if os.environ.get("ASGI") else None,
}
settings.configure(
    SECRET_KEY="only for tests",
    ALLOWED_HOSTS=["127.0.0.1"],
    ROOT_URLCONF=__name__,
    FORCE_SCRIPT_NAME=pages.ROOT if pages.ROOT and os.environ.get("ASGI") else None,
    INSTALLED_APPS=["django.contrib.sessions"],
    DATABASES={"default": database, "other": dict(database)},
    CACHES={"default": {"BACKEND": "django.core.cache.backends.db.DatabaseCache", "LOCATION": "c"}},
    MIDDLEWARE=[
        "tidewire.django.LiveMiddleware",
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.middleware.common.CommonMiddleware",
        "django.middleware.csrf.CsrfViewMiddleware",
        "django.contrib.messages.middleware.MessageMiddleware",
        f"{__name__}.Member",
    ],
    SESSION_SAVE_EVERY_REQUEST=True,
    # The two variants differ in where they keep messages and the CSRF secret.
    CSRF_USE_SESSIONS=bool(os.environ.get("ASGI")),
    MESSAGE_STORAGE="django.contrib.messages.storage."
    + ("session.SessionStorage" if os.environ.get("ASGI") else "fallback.FallbackStorage"),
    EMAIL_BACKEND="django.core.mail.backends.dummy.EmailBackend",
    TASKS={"default": {"BACKEND": "django.tasks.backends.dummy.DummyBackend"}},
    TIDEWIRE_SKIP=["/skipped"],
    TIDEWIRE_CACHED_PAGES=["/play/listed"],
    LOGGING={
        "version": 1,
        "handlers": {"console": {"class": "logging.StreamHandler"}},
        "root": {"handlers": ["console"]},
    },
)
django.setup()

from django.contrib import messages
from django.core.asgi import get_asgi_application
from django.core.cache import cache
from django.core.mail import send_mail
from django.core.wsgi import get_wsgi_application
from django.db import connection, models, transaction
from django.http import HttpResponse, JsonResponse, StreamingHttpResponse
from django.middleware.csrf import get_token
from django.tasks import task
from django.test import Client
from django.test.utils import setup_test_environment
from django.urls import path
from django.utils import timezone
from django.utils.deprecation import MiddlewareMixin
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import conditional_page


class Task(models.Model):
    id = models.IntegerField(primary_key=True)
    team_id = models.IntegerField()
    token = models.UUIDField()
    title = models.CharField(max_length=200)
    views = models.IntegerField()
    last_seen_at = models.DateTimeField()

    class Meta:
        app_label = "fixture"
        db_table = "tasks"


def by_hand(sql, params):
    with connection.cursor() as cursor:
        cursor.execute(sql, params)
        return [row[0] for row in cursor.fetchall()]


class Member(MiddlewareMixin):
    """Is also asynchronous, since Django would otherwise run the adapter in a thread under ASGI."""

    def process_request(self, request):
        if "X-Member" in request.headers:
            by_hand("SELECT name FROM members WHERE id = %s", [int(request.headers["X-Member"])])
        return page(request, "flash") if request.path == "/own/flat" else None


def titles(tasks):
    return list(tasks.values_list("title", flat=True))


def of_team(request):
    return Task.objects.filter(team_id=int(request.GET["v"]))


def tasks(request, by):
    value = request.GET["v"]
    if by == "token":
        found = titles(Task.objects.filter(token=value))
    elif by == "list":
        found = titles(Task.objects.filter(team_id__in=value.split(",")))
    elif by == "like":
        sql = "SELECT title FROM tasks WHERE title LIKE 'a%%' AND team_id = %(team)s"
        found = by_hand(sql, {"team": int(value)})
    else:
        found = titles(of_team(request))
    return JsonResponse(found, safe=False, headers=pages.JSON_HEADERS)


def many(request):
    pad = "x" * int(request.GET["pad"])
    for i in range(int(request.GET["v"])):
        by_hand("SELECT title FROM tasks WHERE id = %s AND title <> %s", [i + 1, pad])
    return JsonResponse([], safe=False)


def status(request):
    titles(of_team(request))
    code = int(request.GET["v"])
    return HttpResponse(status=code, headers={"Location": "/page/plain"} if code == 302 else {})


def stream(request):
    def events():
        for _ in range(pages.MAX_EVENTS):
            yield pages.EVENT
            time.sleep(0.05)

    async def async_events():
        for _ in range(pages.MAX_EVENTS):
            yield pages.EVENT
            await asyncio.sleep(0.05)

    titles(of_team(request))
    content = async_events() if os.environ.get("ASGI") else events()
    return StreamingHttpResponse(content, content_type="text/event-stream")


@task
def job():
    pass


def act(statements, effect):
    for sql in statements:
        with connection.cursor() as cursor:
            cursor.execute(sql)
    if effect == "mail":
        send_mail("Subject", "Text", None, ["ann@example.com"])
    elif effect == "job":
        job.enqueue()


def play(request, name):
    found = pages.play(name, request)

    class Response(HttpResponse):
        def close(self):
            act(found["late"], found["lateEffect"])
            super().close()

    act(found["statements"], found["effect"])
    return Response(found["body"], status=found["status"], headers=found["headers"])


@csrf_exempt
@conditional_page
def page(request, kind="plain"):
    found = titles(of_team(request))
    if kind == "seen":
        of_team(request).update(last_seen_at=timezone.now())
    elif kind == "flash":
        found = [str(message) for message in messages.get_messages(request)]
    body, headers = pages.render(kind, found)
    # GZipMiddleware would leave so short a page alone.
    if kind == "gzip" and "gzip" in request.headers.get("Accept-Encoding", ""):
        return HttpResponse(gzip.compress(body), headers={**headers, "Content-Encoding": "gzip"})
    return HttpResponse(body, headers=headers)


def login(request):
    request.session["member"] = 1
    messages.info(request, "Welcome")
    return HttpResponse()


def form(request):
    return HttpResponse(get_token(request))


def rotate(request):
    request.session.cycle_key()
    return HttpResponse()


def cached(request):
    cache.set("key", cache.get("key", 0) + 1)
    with transaction.atomic(), transaction.atomic():
        return page(request)


def alias(request):
    """Names a column as the cache's table is named."""
    list(of_team(request).values(c=models.F("title")))
    return JsonResponse([], safe=False)


def other(request):
    titles(of_team(request).using("other"))
    return page(request)


def count_many(request):
    with connection.cursor() as cursor:
        cursor.executemany("UPDATE tasks SET views = %s WHERE id = %s", iter([(1, 11), (2, 11)]))
    return page(request)


async def async_page(request):
    found = [one.title async for one in of_team(request)]
    body, headers = pages.render("plain", found)
    return HttpResponse(body, headers=headers)


urlpatterns = [
    path("tasks/<str:by>", tasks),
    path("many", many),
    path("plain", lambda request: JsonResponse([], safe=False)),
    path("status", status),
    path("stream", stream),
    *(path(f"{route}/<str:name>", play) for route in ("play", "late-1", "late-2", "late-3")),
    path("page/<str:kind>", page),
    path("skipped/page", page),
    path("skipped/many", many),
    path("login", login),
    path("own/form", form),
    path("own/rotate", rotate),
    path("own/member", lambda request: HttpResponse(request.session.get("member"))),
    path("own/cached", cached),
    path("own/alias", alias),
    path("own/other", other),
    path("own/count-many", count_many),
    path("own/async", async_page),
]
application = get_asgi_application() if os.environ.get("ASGI") else get_wsgi_application()

if __name__ == "__main__":
    setup_test_environment()  # Django's test runner and pytest-django both begin with this.
    print(Client().get("/page/plain?v=1").text)
