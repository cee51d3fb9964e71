"""Django's admin for the cards and the people of kanban_data.go, with 100 rows on a page.

The environment has DATABASE_URL, TIDEWIRE_URL and TIDEWIRE_KEY.
"""

import os

from django.conf import settings
from django.contrib import admin
from django.core.management import call_command
from django.core.wsgi import get_wsgi_application
from django.db import models
from django.urls import path
from psycopg.conninfo import conninfo_to_dict

database = conninfo_to_dict(os.environ["DATABASE_URL"])
settings.configure(
    ALLOWED_HOSTS=["127.0.0.1"],
    SECRET_KEY="bench-secret-of-at-least-32-bytes",
    ROOT_URLCONF=__name__,
    STATIC_URL="/static/",
    DATABASES={
        "default": {
            "ENGINE": "django.db.backends.postgresql",
            "NAME": database.pop("dbname"),
            "OPTIONS": database,
            "CONN_MAX_AGE": None,
        }
    },
    INSTALLED_APPS=[
        "django.contrib.admin",
        "django.contrib.auth",
        "django.contrib.contenttypes",
        "django.contrib.sessions",
        "django.contrib.messages",
        __name__,
    ],
    MIDDLEWARE=[
        "tidewire.django.LiveMiddleware",
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.middleware.csrf.CsrfViewMiddleware",
        "django.contrib.auth.middleware.AuthenticationMiddleware",
        "django.contrib.messages.middleware.MessageMiddleware",
    ],
    TEMPLATES=[
        {
            "BACKEND": "django.template.backends.django.DjangoTemplates",
            "APP_DIRS": True,
            "OPTIONS": {
                "context_processors": [
                    "django.template.context_processors.request",
                    "django.contrib.auth.context_processors.auth",
                    "django.contrib.messages.context_processors.messages",
                ]
            },
        }
    ],
)
application = get_wsgi_application()


class Card(models.Model):
    title = models.TextField()
    position = models.IntegerField()
    closed = models.BooleanField()

    class Meta:
        db_table = "card"


class Person(models.Model):
    name = models.TextField()

    class Meta:
        db_table = "person"


admin.site.register(Card, list_display=["id", "title", "position", "closed"], ordering=["id"])
admin.site.register(Person, list_display=["id", "name"], ordering=["id"])
urlpatterns = [path("admin/", admin.site.urls)]


def prepare():
    """Creates Django's own tables and a superuser, and prints the cookie of that user's session."""
    from django.contrib.auth.models import User
    from django.test import Client

    call_command("migrate", verbosity=0)
    client = Client()
    client.force_login(User.objects.create_superuser("ann"))
    print(f"sessionid={client.session.session_key}", end="")
