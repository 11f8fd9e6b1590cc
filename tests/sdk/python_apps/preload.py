"""The settings of gunicorn for --preload."""
import os

if os.environ['PRELOAD'] == 'gevent':
    from gevent import monkey
    monkey.patch_all()


def post_worker_init(_):
    from django_site import elector
    elector.start()
