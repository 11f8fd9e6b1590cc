from __future__ import annotations

import base64
import hmac
import json
import re
import time
from typing import Any, Mapping, Sequence

from ._http import fields_of


def _bare(secret: str | bytes) -> bytes:
    """Reads a secret as relays read its file: without blanks or quotes around
    it."""
    raw = secret.encode() if isinstance(secret, str) else secret
    return re.sub(rb'^(["\'])(.*)\1$', rb'\2', raw.strip())


def _part(raw: bytes) -> str:
    return base64.urlsafe_b64encode(raw).decode().rstrip('=')


def sign_token(secret: str | bytes, user: str, *, namespace: str | None = None,
               device: str | None = None,
               permissions: Sequence[str] | None = None, ttl: float = 600,
               more: Mapping[str, Any] | None = None) -> str:
    """Returns a JSON Web Token for a page or a backend.

    `secret` is the text of the relays' secret-file; the standard library has no
    other keys. `permissions` default to all that a page can have. `more` has
    further claims, such as iss and aud."""
    key = _bare(secret)
    if len(key) < 32 or key.startswith(b'{'):
        raise ValueError('expected a secret of at least 32 bytes')
    at = int(time.time())
    claims = {'sub': user, 'ns': namespace, 'dev': device, 'iat': at,
              'exp': int(at + ttl), 'baton_scope': permissions, **(more or {})}
    text = '.'.join(_part(json.dumps(part).encode()) for part in (
        {'alg': 'HS256', 'typ': 'JWT'},
        {name: value for name, value in claims.items() if value is not None}))
    return text + '.' + _part(hmac.digest(key, text.encode(), 'sha256'))


def check_webhook(secret: str | bytes, header: str | None, body: bytes) -> bool:
    """True if a relay has signed this raw body within five minutes. Takes the
    text of the relays' webhook-secret-file, and the header Baton-Signature."""
    said = fields_of((header or '').split(','), '=')
    key, at, given = _bare(secret), said.get('t', ''), said.get('v1', '')
    if not key or not re.fullmatch('[0-9]{1,12}', at) or not given.isascii():
        return False
    expected = hmac.digest(key, at.encode() + b'.' + body, 'sha256').hex()
    return (hmac.compare_digest(expected, given)
            and abs(time.time() - int(at)) < 300)
