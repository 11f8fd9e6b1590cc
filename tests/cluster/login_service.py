"""A login service that signs tokens and publishes its keys."""
import http.server
import json
import os
import ssl
import subprocess
import threading

from lab import BIN


class Login:
    """A login service: keys, tokens signed by the newest one, and its JWKS
    over HTTPS. `reply` replaces the JWKS."""

    def __init__(self, lab, authority=None, name='login'):
        self.private = os.path.join(lab.folder, name + '.json')
        self.kids = 0
        self.asked = 0
        self.reply = None
        self.headers = {}
        login = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                login.asked += 1
                status, headers, body = login.answer(self.path)
                self.send_response(status)
                for header in headers.items():
                    self.send_header(*header)
                self.send_header('Content-Length', str(len(body)))
                self.end_headers()
                try:
                    self.wfile.write(body)
                except OSError:
                    pass  # the client stopped reading

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(('127.0.0.1', 0), Handler)
        self.server.daemon_threads = True
        if authority:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            tls.load_cert_chain(authority.issue(name))
            self.server.socket = tls.wrap_socket(self.server.socket,
                                                 server_side=True)
        self.url = '%s://127.0.0.1:%d/keys' % (
            'https' if authority else 'http', self.server.server_port)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        lab.undo.append(self.stop)
        self.rotate()

    def stop(self):
        self.server.shutdown()
        self.server.server_close()

    def tool(self, *arguments):
        return subprocess.run(
            [os.path.join(BIN, 'baton-token'), *arguments], check=True,
            stdout=subprocess.PIPE, text=True, timeout=60).stdout.strip()

    def rotate(self):
        """Makes a new key, which signs from now on."""
        self.kids += 1
        self.tool('new-key', '--kid', 'k%d' % self.kids, '-o', self.private,
                  *(['--add'] if self.kids > 1 else []))

    def forget(self):
        """Removes all keys except the newest."""
        with open(self.private, encoding='utf-8') as file:
            keys = json.load(file)['keys']
        with open(self.private, 'w', encoding='utf-8') as file:
            json.dump({'keys': keys[-1:]}, file)

    def jwks(self):
        return self.tool('public', self.private).encode()

    def answer(self, path):
        if callable(self.reply):
            return self.reply(path)
        return self.reply or (200, self.headers, self.jwks())

    def token(self):
        return self.tool('sign', '--keys', self.private, '--ns', 'acme',
                         '--user', 'alice')
