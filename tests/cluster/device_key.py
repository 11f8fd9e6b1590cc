"""A device's key, and its proofs for relays. The ECDSA here is plain
arithmetic, so it shares no code with the relay's. It's only fit for tests."""
import hashlib
import json
import secrets

from ws import b64

# The curve P-256 (FIPS 186-4, D.1.2.3).
PRIME = 2 ** 256 - 2 ** 224 + 2 ** 192 + 2 ** 96 - 1
ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551
BASE = (0x6b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296,
        0x4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5)


def add(a, b):
    if a == b:
        slope = 3 * (a[0] ** 2 - 1) * pow(2 * a[1], -1, PRIME)
    else:
        slope = (b[1] - a[1]) * pow(b[0] - a[0], -1, PRIME)
    x = (slope ** 2 - a[0] - b[0]) % PRIME
    return x, (slope * (a[0] - x) - a[1]) % PRIME


def draw():
    """Returns a random number, and that multiple of the base point."""
    number = 1 + secrets.randbelow(ORDER - 1)
    point = BASE
    for bit in bin(number)[3:]:
        point = add(point, point)
        point = add(point, BASE) if bit == '1' else point
    return number, point


def hash_of(text):
    return b64(hashlib.sha256(text.encode()).digest())


def thumbprint(x, y):
    return hash_of(json.dumps({'kty': 'EC', 'crv': 'P-256', 'x': x, 'y': y},
                              sort_keys=True, separators=(',', ':')))


class Key:
    def __init__(self):
        self.secret, point = draw()
        x, y = (number.to_bytes(32, 'big') for number in point)
        self.public = b'\4' + x + y
        self.jkt = thumbprint(b64(x), b64(y))

    def proof(self, *lines):
        """Returns the fields of a TabProof."""
        text = '\n'.join(map(str, lines)).encode()
        digest = int.from_bytes(hashlib.sha256(text).digest(), 'big')
        once, (r, _) = draw()
        s = pow(once, -1, ORDER) * (digest + r * self.secret) % ORDER
        return {'key': self.public,
                'signature': (r % ORDER).to_bytes(32, 'big')
                + s.to_bytes(32, 'big')}

    def answer(self, device, token):
        """Waits for the device's challenge, and returns the proof."""
        got = device.wait('a challenge', lambda got: got.challenge is not None)
        assert got.challenge.token_hash == hash_of(token), got
        return self.proof('baton-proof', hash_of(token), got.challenge.nonce)
