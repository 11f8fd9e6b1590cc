"""A backend that receives the calls of a relay's webhook."""
import hashlib
import hmac
import http.server
import json
import os
import ssl
import threading
import time

from lab import PATIENCE

SECRET = b'the secret of the webhook, for tests only'


class Receiver(http.server.ThreadingHTTPServer):
    """`calls` has the bodies that it accepted, `times` the time of each
    attempt. It answers only while `open` is set."""

    request_queue_size = 128

    def __init__(self, lab, pem=None):
        super().__init__(('127.0.0.1', 0), Handler)
        self.calls, self.times, self.status, self.secret = [], [], 204, SECRET
        self.retry_after = {}  # by device
        self.attempts = []  # (device, Unix time)
        self.open = threading.Event()
        self.open.set()
        if pem:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(pem)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        self.settings = {
            'webhook_url': '%s://127.0.0.1:%d/push' % (
                'https' if pem else 'http', self.server_port),
            'webhook_secret_file': os.path.join(lab.folder, 'webhook-secret')}
        self.write_secret()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def write_secret(self):
        with open(self.settings['webhook_secret_file'], 'wb') as file:
            file.write(self.secret + b'\n')

    def named(self, kind):
        return sorted(call['device'] for call in self.calls
                      if call['kind'] == kind)


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers['Content-Length']))
        said = dict(part.split('=') for part
                    in self.headers['Baton-Signature'].split(','))
        mac = hmac.new(self.server.secret, said['t'].encode() + b'.' + body,
                       hashlib.sha256).hexdigest()
        good = mac == said['v1'] and abs(int(said['t']) - time.time()) < 30
        device = json.loads(body)['device']
        pause = self.server.retry_after.pop(device, None)
        status = 429 if pause else self.server.status if good else 401
        self.server.times.append(time.monotonic())
        self.server.attempts.append((device, time.time()))
        self.server.open.wait(PATIENCE)
        if status == 204:
            self.server.calls.append(json.loads(body))
        self.send_response(status)
        if pause:
            self.send_header('Retry-After', pause)
        self.end_headers()

    def log_message(self, *_):
        pass
