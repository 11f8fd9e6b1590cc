from __future__ import annotations

import base64
import contextlib
import hmac
import json
import re
import time
from typing import Any, Mapping, Sequence

from ._durations import Duration, seconds_of
from ._http import fields_of

# The characters that relays refuse, drop or replace in a file of text, as in
# util/text/text.c.
CONTROL = '[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]'
UNSEEN = '[\ufeff\xad\u200b\u200e\u200f\u202a-\u202e\u2060-\u2069]'
BLANK = '[\xa0\u1680\u2000-\u200a\u202f\u205f\u3000]'
LINE_END = '\r\n|[\r\n\u2028\u2029]'


def _encoding_of(raw: bytes) -> str:
    """UTF-16 without a mark has many zeros, all at even or all at odd
    places."""
    if raw.startswith((b'\xff\xfe', b'\xfe\xff')):
        return 'utf-16'
    even, odd = raw[::2].count(0), raw[1::2].count(0)
    if len(raw) % 2 or even + odd <= len(raw) // 4 or (even and odd):
        return 'utf-8'
    return 'utf-16-be' if even else 'utf-16-le'


def _bare(secret: str | bytes) -> bytes:
    """Reads a secret as relays read its file: as plain text without blanks
    around it, or else as bytes without their last line ends."""
    raw = (secret.encode(errors='surrogateescape') if isinstance(secret, str)
           else secret)
    key = raw.rstrip(b'\r\n')
    with contextlib.suppress(UnicodeDecodeError):
        text = raw.decode(_encoding_of(raw))
        if not re.search(CONTROL, text):
            lines = (re.sub(BLANK, ' ', re.sub(UNSEEN, '', line)).rstrip(' \t')
                     for line in re.split(LINE_END, text))
            key = '\n'.join(lines).encode().strip()
    return key


def _unquoted(key: bytes) -> bytes:
    return key[1:-1] if re.fullmatch(b'"[^"]*"|\'[^\']*\'', key) else key


def _part(raw: bytes) -> str:
    return base64.urlsafe_b64encode(raw).decode().rstrip('=')


def sign_token(secret: str | bytes, user: str, *, namespace: str | None = None,
               device: str | None = None,
               permissions: Sequence[str] | None = None, ttl: Duration = 600,
               more: Mapping[str, Any] | None = None) -> str:
    """Creates a JSON Web Token for a browser or backend.

    `secret` is the content of the relays' secret-file. To sign with a private
    key instead, use PyJWT. By default, the token has all browser `permissions`.
    `more` adds claims such as iss and aud."""
    key = _unquoted(_bare(secret))
    if len(key) < 32 or key.startswith(b'{'):
        raise ValueError('expected a secret of at least 32 bytes')
    at = int(time.time())
    claims = {'sub': user, 'ns': namespace, 'dev': device, 'iat': at,
              'exp': int(at + seconds_of('ttl', ttl)),
              'baton_scope': permissions, **(more or {})}
    text = '.'.join(_part(json.dumps(part).encode()) for part in (
        {'alg': 'HS256', 'typ': 'JWT'},
        {name: value for name, value in claims.items() if value is not None}))
    return text + '.' + _part(hmac.digest(key, text.encode(), 'sha256'))


def check_webhook(secret: str | bytes, header: str | None, body: bytes) -> bool:
    """Returns True if a relay signed this request within the last five minutes.
    Pass the content of the relays' webhook-secret-file, the Baton-Signature
    header, and the raw request body."""
    said = fields_of((header or '').split(','), '=')
    key, at, given = _bare(secret), said.get('t', ''), said.get('v1', '')
    if not (_unquoted(key) and re.fullmatch('[0-9]{1,12}', at)
            and given.isascii()):
        return False
    # Relays sign with their file's quotes, but the app's copy may add some.
    return abs(time.time() - int(at)) < 300 and any(
        hmac.compare_digest(
            hmac.digest(one, at.encode() + b'.' + body, 'sha256').hex(), given)
        for one in {key, _unquoted(key)})
