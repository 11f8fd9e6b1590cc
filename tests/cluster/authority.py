"""A certificate authority for tests with TLS."""
import os
import subprocess
import time

from lab import equal


def openssl(*arguments):
    made = subprocess.run(['openssl'] + list(arguments), text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          check=False)
    equal('openssl: ' + made.stdout, made.returncode, 0)


class Authority:
    """Issues certificates for 127.0.0.1, each with its key in one file."""

    def __init__(self, folder, name, age_h=0):
        """The authority lasts for two days, of which `age_h` have passed."""
        self.folder = os.path.join(folder, name)
        os.mkdir(self.folder)
        self.certificate = os.path.join(self.folder, 'ca.pem')
        self.key = os.path.join(self.folder, 'ca.key')
        openssl('req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-keyout',
                self.key, '-out', self.certificate, '-days', '2', '-subj',
                '/CN=' + name, '-addext',
                'keyUsage=critical,keyCertSign,cRLSign')
        if age_h:
            self.backdate(age_h * 3600)

    def backdate(self, age_s):
        """Signs the authority's own certificate again, with earlier dates."""
        base = os.path.join(self.folder, 'self')
        openssl('x509', '-x509toreq', '-in', self.certificate, '-signkey',
                self.key, '-out', base + '.csr')
        with open(base + '.ext', 'w', encoding='utf-8') as file:
            file.write('basicConstraints=critical,CA:TRUE\n'
                       'keyUsage=critical,keyCertSign,cRLSign\n')
        self.issue_until(base, time.time() - age_s + 2 * 86400, 2 * 86400)
        os.replace(base + '.crt', self.certificate)

    def issue(self, name, lasts_s=None, address='127.0.0.1'):
        """Returns the path of a certificate with its key. `lasts_s`: it
        expires so many seconds from now, or has expired if negative. Its
        lifetime is then one day."""
        base = os.path.join(self.folder, name)
        openssl('req', '-newkey', 'rsa:2048', '-nodes', '-keyout',
                base + '.key', '-out', base + '.csr', '-subj', '/CN=' + name)
        with open(base + '.ext', 'w', encoding='utf-8') as file:
            file.write('subjectAltName=IP:%s,DNS:localhost,DNS:app.test\n'
                       % address)
        if lasts_s is None:
            openssl('x509', '-req', '-in', base + '.csr', '-CA',
                    self.certificate, '-CAkey', self.key, '-CAcreateserial',
                    '-days', '2', '-extfile', base + '.ext', '-out',
                    base + '.crt')
        else:
            self.issue_until(base, time.time() + lasts_s)
        with open(base + '.pem', 'w', encoding='utf-8') as both:
            for end in ('.crt', '.key'):
                with open(base + end, encoding='utf-8') as file:
                    both.write(file.read())
        return base + '.pem'

    def issue_until(self, base, ends, lifetime_s=86400):
        """`openssl x509` only accepts days, but `openssl ca` accepts a
        date."""
        with open(base + '.txt', 'w', encoding='utf-8'):
            pass
        with open(base + '.cnf', 'w', encoding='utf-8') as file:
            file.write('[ca]\ndefault_ca=it\n[it]\ndatabase=%s.txt\n'
                       'new_certs_dir=%s\nrand_serial=yes\n'
                       'default_md=sha256\npolicy=any\n[any]\n'
                       'commonName=supplied\n' % (base, self.folder))
        openssl('ca', '-batch', '-notext', '-config', base + '.cnf', '-cert',
                self.certificate, '-keyfile', self.key, '-in', base + '.csr',
                '-extfile', base + '.ext', '-out', base + '.crt',
                '-startdate', time.strftime('%Y%m%d%H%M%SZ',
                                            time.gmtime(ends - lifetime_s)),
                '-enddate', time.strftime('%Y%m%d%H%M%SZ', time.gmtime(ends)))
