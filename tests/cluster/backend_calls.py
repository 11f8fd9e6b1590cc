"""Both ends of a backend call: the page, and the backend that answers."""
import contextlib
import hashlib
import hmac
import http.server
import json
import os
import threading

import ws
from gateway import SECRET
from lab import PATIENCE, until

HERE = os.path.dirname(os.path.abspath(__file__))
JSON = 'application/json'
# By a call's kind: status, content type and body. Others get their data back.
RESPONSES = {
    'empty': (204, JSON, b''),
    'text': (200, 'text/html', b'fine'),
    'bytes': (200, 'application/octet-stream', b'12'),
    'longest': (200, 'text/plain', b'x' * 65536),
    'too long': (200, 'text/plain', b'x' * 65537),
    'refuse': (402, JSON, b'{"why": "no credit"}'),
    'crash': (500, 'text/plain', b'a stack trace'),
}


class App(http.server.ThreadingHTTPServer):
    """`calls` has the well-signed bodies. The kind `hold` waits for `go`."""

    request_queue_size = 128

    def __init__(self, lab, hold_s=PATIENCE):
        super().__init__(('127.0.0.1', 0), Handler)
        self.calls, self.go = [], threading.Event()
        self.hold_s = hold_s
        self.url = 'http://127.0.0.1:%d/baton' % self.server_port
        self.secret_file = os.path.join(lab.folder, 'webhook-secret')
        self.settings = {'backend_url': self.url,
                         'webhook_secret_file': self.secret_file}
        self.new_secret()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def new_secret(self):
        self.secret = os.urandom(32).hex().encode()
        with open(self.secret_file + '.new', 'wb') as file:
            file.write(self.secret)
        os.replace(self.secret_file + '.new', self.secret_file)

    def of(self, kind):
        return [call for call in self.calls if call['kind'] == kind]


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers['Content-Length']))
        said = dict(part.split('=') for part
                    in self.headers['Baton-Signature'].split(','))
        mac = hmac.new(self.server.secret, said['t'].encode() + b'.' + body,
                       hashlib.sha256).hexdigest()
        if mac != said['v1']:
            self.respond(401, JSON, b'')
            return
        call = json.loads(body)
        self.server.calls.append(call)
        if call['kind'] == 'hold':
            self.server.go.wait(self.server.hold_s)
        if call['kind'] != 'hang up':
            echo = (200, JSON, json.dumps(call.get('data')).encode())
            self.respond(*RESPONSES.get(call['kind'], echo))

    def respond(self, status, content_type, body):
        # The relay may have given up.
        with contextlib.suppress(ConnectionError):
            self.send_response(status)
            self.send_header('Content-Type', content_type)
            self.send_header('Content-Length', str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, *_):
        pass


class Page:
    """The real library, in Node.js."""

    def __init__(self, lab, relay, device, user='alice', role='user'):
        self.file = os.path.join(lab.folder, device + '.calls')
        self.numbers = 0
        open(self.file, 'w').close()
        self.process = lab.spawn('page', [
            'node', os.path.join(HERE, 'calling_page.mjs'),
            'ws://' + relay.address, ws.token(SECRET, user), device, self.file,
            role],
            os.path.join(lab.folder, device + '.log'))
        self.first('ready')

    def lines(self, field):
        whole = self.process.said().split('\n')[:-1]
        lines = [json.loads(line) for line in whole if line.startswith('{')]
        return [line for line in lines if field in line]

    def first(self, field):
        until(field, lambda: self.lines(field))
        return self.lines(field)[0][field]

    def begin(self, verb, data=None, to='backend', **options):
        self.numbers += 1
        call = dict(options, number=self.numbers, verb=verb, to=to, data=data,
                    timeout=60000)
        with open(self.file, 'a') as file:
            print(json.dumps(call), file=file)
        return self.numbers

    def outcome(self, number):
        """Returns it without the error's message, which stays in `message`."""
        def found():
            return [line for line in self.lines('number')
                    if line['number'] == number]
        until('the call ends', found)
        line = found()[0]
        del line['number']
        self.message = line.pop('message', '')
        return line

    def call(self, verb, data=None, **options):
        return self.outcome(self.begin(verb, data, **options))
