"""A tab at the relay of the drill's first machine, and the certificate that it
trusts."""
import glob
import os
import shutil
import ssl
import threading

import hosts
import wire
import ws
from machines import Machine

NAME = 'app.example'
PORT = 7401


def certbot(machine: Machine) -> None:
    """Gets or renews a certificate, with the files, links and hooks of
    certbot."""
    top = machine.root + '/etc/letsencrypt'
    archive, live = top + '/archive/' + NAME, top + '/live/' + NAME
    os.makedirs(archive, 0o700, exist_ok=True)
    shutil.rmtree(live, ignore_errors=True)
    os.makedirs(live, 0o700)
    files = {name: '%s/%s%d.pem' % (archive, name, len(os.listdir(archive)))
             for name in ('fullchain', 'privkey')}
    hosts.run('openssl', 'req', '-x509', '-newkey', 'ec', '-pkeyopt',
              'ec_paramgen_curve:P-256', '-nodes', '-subj', '/CN=' + NAME,
              '-days', '90', '-addext',
              'subjectAltName=IP:' + machine.node.host.address,
              '-keyout', files['privkey'], '-out', files['fullchain'])
    for name, path in files.items():
        os.symlink(path, '%s/%s.pem' % (live, name))
    for hook in glob.glob(top + '/renewal-hooks/deploy/*'):
        hosts.run(hook)


def connect(machine: Machine, token: str) -> ws.Device | None:
    """Trusts only the machine's newest certificate, if it has one. None: the
    relay isn't ready for that."""
    chain = '%s/etc/letsencrypt/live/%s/fullchain.pem' % (machine.root, NAME)
    tls = None
    if os.path.exists(chain):
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.load_verify_locations(chain)
    try:
        return ws.Device('%s:%d' % (machine.node.host.address, PORT), token,
                         tls=tls, Origin='https://' + NAME)
    except (OSError, ws.Refused):
        return None


class Tab(threading.Thread):
    """Waits until it leads, and answers pings until close()."""

    def __init__(self, device: ws.Device):
        super().__init__(daemon=True)
        self.device = device
        self.epoch = device.grant('LEVEL_GROUP', 60).epoch
        self.closing = threading.Event()
        self.start()

    def run(self) -> None:
        while not self.closing.is_set():
            try:
                self.device.next(0.1)
            except wire.Late:
                pass

    def close(self) -> None:
        assert self.is_alive(), 'the relay has closed the connection'
        self.closing.set()
        self.join()
        self.device.close()
