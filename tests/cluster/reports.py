"""A backend that collects a relay's reports."""
import hashlib
import hmac
import http.server
import json

from lab import until
from sse import table_of
from webhook_receiver import Receiver


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers['Content-Length']))
        said = dict(part.split('=') for part
                    in self.headers['Baton-Signature'].split(','))
        mac = hmac.new(self.server.secret, said['t'].encode() + b'.' + body,
                       hashlib.sha256).hexdigest()
        status = self.server.status if mac == said['v1'] else 401
        if status == 204:
            self.server.calls.append(json.loads(body))
        else:
            self.server.attempts.append(body)
        self.send_response(status)
        self.end_headers()

    def log_message(self, *_):
        pass


class Reports(Receiver):
    def __init__(self, lab):
        super().__init__(lab)
        self.RequestHandlerClass = Handler
        self.settings.update(webhook_events='leader,presence')

    def events(self, namespace='acme'):
        return [one for call in list(self.calls) for one in call['events']
                if call['namespace'] == namespace]

    def changes(self):
        return [one for one in self.events() if one['type'] != 'synced']

    def wait_for(self, user):
        until('the leader of ' + user,
              lambda: (user, 'leader', '') in table_of(self.events()), 60)
