"""Issues certificates that expire within seconds, which `openssl x509`
can't."""
import os
import time

from authority import Authority, openssl

SETTINGS = '''[ca]
default_ca = here
[here]
database = %(folder)s/index
new_certs_dir = %(folder)s
rand_serial = yes
default_md = sha256
policy = any
unique_subject = no
[any]
commonName = supplied
'''


class ShortAuthority(Authority):
    def issue_for(self, name, seconds, path):
        """Replaces `path` by a certificate and its key, valid for
        `seconds`."""
        base = os.path.join(self.folder, name + '-short')
        settings = os.path.join(self.folder, 'settings')
        with open(settings, 'w', encoding='utf-8') as file:
            file.write(SETTINGS % {'folder': self.folder})
        with open(os.path.join(self.folder, 'index'), 'a', encoding='utf-8'):
            pass
        openssl('req', '-newkey', 'ec', '-pkeyopt',
                'ec_paramgen_curve:P-256', '-nodes', '-keyout', base + '.key',
                '-out', base + '.csr', '-subj', '/CN=' + name)
        openssl('ca', '-batch', '-notext', '-config', settings, '-cert',
                self.certificate, '-keyfile', self.key, '-enddate',
                time.strftime('%Y%m%d%H%M%SZ', time.gmtime(
                    time.time() + seconds)), '-in', base + '.csr', '-out',
                base + '.crt')
        self.replace(path, [base + '.crt', base + '.key'])

    @staticmethod
    def replace(path, parts):
        """Renames into place, so that readers see the old or the new file,
        never a part."""
        with open(path + '.new', 'w', encoding='utf-8') as out:
            for part in parts:
                with open(part, encoding='utf-8') as file:
                    out.write(file.read())
        os.replace(path + '.new', path)
