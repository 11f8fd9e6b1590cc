"""An HTTP proxy between the workers and a relay, which injects faults."""
import contextlib
import http.client
import http.server
import json
import threading

# A relay of 0.4.0 refuses these fields of /v1/sessions.
NEWER = {'stop_ms', 'in_order', 'process', 'try', 'repartition', 'sequence',
         'stopped', 'value', 'begun', 'finished'}


def is_since_0_6(request):
    return request.get('finished') or (request.get('op') == 'close'
                                       and request.get('epoch'))


class Forwarding(http.server.BaseHTTPRequestHandler):
    protocol_version = 'HTTP/1.1'

    def do_POST(self):
        place, _, path = self.path.partition('/v1/')
        asked = self.rfile.read(int(self.headers['Content-Length']))
        self.server.last[place, path] = asked
        if b'"close"' in asked:
            self.server.last[place, 'close'] = asked
        if place in self.server.closed:
            self.refuse(503, 'UNAVAILABLE', 'no majority')
        elif place == '/older' and path == 'jobs':
            self.refuse(404, 'NOT_FOUND', 'no such route')
        elif place == '/older' and path == 'sessions' and any(
                json.loads(asked).get(name) is not None for name in NEWER):
            self.refuse(400, 'INVALID', 'a field is unknown')
        elif place in ('/older', '/0.5.0') and is_since_0_6(json.loads(asked)):
            self.refuse(400, 'INVALID', 'a field is unknown')
        elif place.startswith('/never-saves/') and b'"save"' in asked:
            self.refuse(400, 'INVALID', 'op is unknown')
        else:
            self.forward(place, path, asked)

    def forward(self, place, path, asked):
        loses = place == '/loses'
        if place.startswith('/stutters/') and path == 'jobs':
            loses = asked not in self.server.asked
            self.server.asked.add(asked)
        code, body = self.ask_relay(path, asked)
        if loses:
            code, body = 502, b'<h1>Bad Gateway</h1>'
        if b'"yield"' in asked:
            self.server.forgets.discard(place)
        if place in self.server.forgets and b'"partitions"' in body:
            role = dict(json.loads(body), seen='0.0.0')
            if place.startswith('/forgets-one/'):
                role['partitions'] = role['partitions'][1:]
            else:
                role.update(leads=False, leads_ms=0, partitions=[])
            body = json.dumps(role).encode()
        self.answer(code, body)

    def ask_relay(self, path, asked):
        """Returns the status and the body of the relay's reply."""
        with contextlib.closing(http.client.HTTPConnection(
                self.server.relay.address)) as relay:
            relay.request('POST', '/v1/' + path, asked,
                          {'Authorization': self.headers['Authorization']})
            answer = relay.getresponse()
            return answer.status, answer.read()

    def refuse(self, code, error, message, **more):
        self.answer(code, json.dumps(
            dict(more, error=error, message=message)).encode())

    def answer(self, code, body):
        self.send_response(code)
        self.send_header('Transfer-Encoding', 'chunked')
        self.end_headers()
        for piece in (body[:1], body[1:], b''):
            self.wfile.write(b'%x\r\n%s\r\n' % (len(piece), piece))

    def log_message(self, *_):
        pass


class Proxy(http.server.ThreadingHTTPServer):
    """Passes requests on to a relay.

    below                 it
    /loses                loses the answers
    /stutters/NAME        loses the first answer to each request about jobs
    /older                refuses what a relay of 0.4.0 doesn't know
    /0.5.0                does the same for that release
    /never-saves/NAME     refuses saves, like an older relay behind a balancer
    a path in `closed`    answers with 503
    a path in `forgets`   shows no partitions until a yield, as if the relay had
                          lost the cluster. /forgets-one hides only one"""

    request_queue_size = 128

    def __init__(self, relay, handler=Forwarding):
        super().__init__(('127.0.0.1', 0), handler)
        self.relay, self.forgets = relay, set()
        self.closed, self.asked = set(), set()
        self.last = {}  # the last body for each place, by route or "close"
        self.url = 'http://127.0.0.1:%d' % self.server_port
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *_):
        pass  # a worker has hung up
