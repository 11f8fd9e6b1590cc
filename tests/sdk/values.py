"""What one language has written, each other reads and writes back."""
from __future__ import annotations

import base64
import hmac
import os
import subprocess
import time

from crew import Crew, part
from lab import BIN, equal
from workers import LANGUAGES

# The texts nearly fill a value's 65,536 bytes, so a needless escape is refused.
VALUES = {'text': 'я<>&\u2028\U0001f3bc/\x7f' * 4670,
          'bytes': {'hex': 'ff00' * 100},
          'mixed': {'a_b': [0, -1.5, 2 ** 53 - 1, None, True, '', {}, []],
                    'quoted': '"\\u2028\n\0', '': {'value_base64': 'x'}}}
WORDS = 'correct horse battery staple 0123456789'
# The text of a file, and the secret that a relay reads from it.
SECRETS = (('\ufeff%s\r\n' % WORDS, WORDS),
           (' \u200b%s\t\n\n' % WORDS.replace(' ', '\xa0'), WORDS),
           ('%s \r\nя\r\n' % WORDS, WORDS + '\nя'),
           ('\ufeff"%s"\n' % WORDS, '"%s"' % WORDS),
           ('"a"%s"' % WORDS, '"a"%s"' % WORDS),
           (' \x01%s \r\n' % WORDS, ' \x01%s ' % WORDS))


def values_of_others(crew: Crew, language: str, group: str) -> None:
    writer = crew.regulars[language]
    for name, value in VALUES.items():
        user = '%s-%s' % (group, name)
        writer.call('set_state', user, 'a/first', value)
        for other in LANGUAGES:
            crew.regulars[other].value('copy', group=user, key='a/first',
                                       to='a/' + other)
            copy = writer.call('get_state', user, 'a/' + other)['value']
            assert copy == value, '%s has changed the %s' % (other, name)


def states_at_their_size(crew: Crew, language: str, group: str) -> None:
    """The policy allows 1,000 bytes."""
    one, two = crew.pair(language)
    holder, state = one.lead(group), 'я<&' * 249
    holder.leads()
    successor = two.lead(group)
    crew.joined(group, 2)
    equal('its end', holder.end(state=state).ends(), None)
    part(successor.leads(), state=state)


def deep_values(crew: Crew, language: str, group: str) -> None:
    """A relay gives the deeper one as bytes."""
    worker, keys = crew.regulars[language], []
    for depth in (1, 1500, 20000):
        keys += ['a/%d' % depth, 'b/%d' % depth]
        text = base64.b64encode(b'[' * depth + b']' * depth).decode()
        crew.relay.ok('/v1/state', op='set', user=group, key=keys[-2],
                      value_base64=text)
        worker.value('copy', group=group, key=keys[-2], to=keys[-1])
    equal('keys', sorted(worker.value('keys', group=group)), sorted(keys))


def saved_secrets(crew: Crew, language: str, group: str) -> None:
    worker, path = crew.regulars[language], os.path.join(crew.lab.folder, group)
    for text, secret in SECRETS:
        with open(path, 'wb') as file:
            file.write(text.encode())
        checked = subprocess.run(
            [os.path.join(BIN, 'baton-token'), 'check', '--secret-file', path,
             worker.value('sign', secret=text, user='me')],
            capture_output=True, text=True, check=False)
        # Only a webhook's secret may be more than a line of ASCII.
        equal('a token with %r: %s' % (text, checked.stderr),
              checked.returncode == 0,
              secret.isascii() and secret.isprintable())
        at = int(time.time())
        mac = hmac.digest(secret.encode(), b'%d.{}' % at, 'sha256')
        equal('a webhook with %r' % text, worker.value(
            'hook', secret=text, header='t=%d,v1=%s' % (at, mac.hex()),
            body='{}'), True)
