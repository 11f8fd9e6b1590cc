"""Starts a temporary Baton server for your tests. See docs/build/testing.md."""
from __future__ import annotations

import json
import os
import pathlib
import subprocess
from typing import Any

from ._sign import sign_token
from ._threads import Client

__all__ = ['Server']


def _find_program() -> str:
    """The `baton` of @baton/cli in this folder or above, or else that in
    PATH."""
    here = pathlib.Path.cwd()
    programs = (folder / 'node_modules/.bin/baton'
                for folder in (here, *here.parents))
    return str(next(filter(os.path.exists, programs), 'baton'))


class Server:
    """Starts `baton dev` on free ports with temporary data, and waits until it
    is ready. The server runs until you call stop(), leave the `with` block, or
    exit the process.

    `url` is the first relay's URL, which you pass to connect() in the browser.
    `secret` is the content of the relays' secret-file. `env` contains
    environment variables for your app: BATON_RELAYS, BATON_BACKEND_TOKEN,
    BATON_JOBS_TOKEN and BATON_ENDPOINTS."""

    def __init__(self, *, nodes: int = 1) -> None:
        program = os.environ.get('BATON_CLI') or _find_program()
        try:
            self._process = subprocess.Popen(
                [program, 'dev', '--test', '--json', f'--nodes={nodes}'],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT, encoding='utf-8')
        except OSError as error:
            raise RuntimeError(
                f"baton dev didn't start: {error}; install @baton/cli, or set "
                'BATON_CLI to the program') from error
        try:
            ready = self._await_ready()
            self.secret = pathlib.Path(ready['secret_file']).read_text().strip()
        except BaseException:
            self.stop()
            raise
        self._namespace = ready['namespace']
        self.url = ready['url']
        # Signed here, because a `baton` before 0.6.0 prints no such token.
        jobs_token = self.token('backend', namespace='jobs', ttl=30 * 86400,
                                permissions=['baton:backend'])
        self.env = {'BATON_RELAYS': ready['relays'],
                    'BATON_BACKEND_TOKEN': ready['backend_token'],
                    'BATON_JOBS_TOKEN': jobs_token,
                    'BATON_ENDPOINTS': ready['endpoints']}

    def _await_ready(self) -> dict[str, str]:
        said = ''
        for line in self._process.stdout or ():
            if line.startswith('{"url"'):
                return dict(json.loads(line))
            said += line
        raise RuntimeError(f"baton dev didn't start: {said.strip()}")

    def __enter__(self) -> Server:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def token(self, user: str, **claims: Any) -> str:
        """Returns a browser token, by default for the namespace acme. Accepts
        the keyword arguments of sign_token()."""
        claims.setdefault('namespace', self._namespace)
        return sign_token(self.secret, user, **claims)

    def client(self) -> Client:
        """Returns a backend client for the namespace acme."""
        return Client(self.env['BATON_RELAYS'], self.env['BATON_BACKEND_TOKEN'])

    def jobs(self) -> Client:
        """Returns a client for jobs and locks, in the namespace jobs."""
        return Client(self.env['BATON_RELAYS'], self.env['BATON_JOBS_TOKEN'])

    def stop(self) -> None:
        """Stops the server and deletes its data."""
        # Closing its input wouldn't do if a fork of this process has that, too.
        self._process.terminate()
        self._process.wait()
        for pipe in filter(None, (self._process.stdin, self._process.stdout)):
            pipe.close()
