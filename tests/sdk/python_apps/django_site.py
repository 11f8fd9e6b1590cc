"""A Django site with an elector. Each term adds its process to the state when
its work ends. A request gets the worker's view, after a query."""
import os

import baton
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import JsonResponse
from django.urls import path

GROUP = os.environ['GROUP']


def query():
    with connection.cursor() as cursor:
        cursor.execute('select 1')


def work(term):
    try:
        query()
        term.publish({'pid': os.getpid(), 'before': term.state or []})
        term.sleep()
    finally:
        term.state = [*(term.state or []), os.getpid()]


def view(_):
    client.leader(GROUP)
    query()
    return JsonResponse({'pid': os.getpid(), 'leads': elector.is_leader})


settings.configure(
    ROOT_URLCONF=__name__, ALLOWED_HOSTS=['127.0.0.1'], SECRET_KEY='none',
    USE_I18N=False, DEBUG_PROPAGATE_EXCEPTIONS=True, DATABASES={
        'default': {'ENGINE': 'django.db.backends.sqlite3',
                    'NAME': ':memory:'}})
urlpatterns = [path('', view)]
application = get_wsgi_application()
client = baton.Client()
client.leader(GROUP)  # with --preload, the master has a loop before it forks
elector = client.elector(GROUP, on_elected=work, ttl=240)
if 'PRELOAD' not in os.environ:
    elector.start()
