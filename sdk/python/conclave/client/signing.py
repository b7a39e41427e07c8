"""Signs tokens with the key that `conclave up` made. The standard library has no Ed25519, so this follows RFC 8032.

The arithmetic does not take constant time. It runs once an hour, on the machine that has the key in a file, and no
other party chooses what it signs.
"""

from __future__ import annotations

import base64
import json
from hashlib import sha512
from typing import Tuple

_P = 2**255 - 19
_ORDER = 2**252 + 27742317777372353535851937790883648493
_D = -121665 * pow(121666, -1, _P) % _P
_BASE_X = 15112221349535400772501151409588531511454012693041857206046113283949847762202
_BASE_Y = 4 * pow(5, -1, _P) % _P
_PKCS8_PREFIX = bytes.fromhex("302e020100300506032b657004220420")
_VALID_S = 12 * 3_600

_Point = Tuple[int, int, int, int]


def _add(one: _Point, other: _Point) -> _Point:
    """RFC 8032, 5.1.4, in extended coordinates."""
    a, b = (one[1] - one[0]) * (other[1] - other[0]) % _P, (one[1] + one[0]) * (other[1] + other[0]) % _P
    c, d = 2 * _D * one[3] * other[3] % _P, 2 * one[2] * other[2] % _P
    e, f, g, h = b - a, d - c, d + c, b + a
    return e * f % _P, g * h % _P, f * g % _P, e * h % _P


def _times_base(scalar: int) -> bytes:
    point, power = (0, 1, 1, 0), (_BASE_X, _BASE_Y, 1, _BASE_X * _BASE_Y % _P)
    for bit in range(256):
        point, power = (point, _add(point, power))[scalar >> bit & 1], _add(power, power)
    inverse = pow(point[2], _P - 2, _P)
    x, y = point[0] * inverse % _P, point[1] * inverse % _P
    return (y | (x & 1) << 255).to_bytes(32, "little")


def _hashed(message: bytes) -> int:
    return int.from_bytes(sha512(message).digest(), "little") % _ORDER


def sign(pem: str, message: bytes) -> bytes:
    """RFC 8032, 5.1.6. Raises `ValueError` unless `pem` is an Ed25519 key in PKCS #8."""
    der = base64.b64decode("".join(line for line in pem.splitlines() if not line.startswith("-")))
    if len(der) != 48 or not der.startswith(_PKCS8_PREFIX):
        raise ValueError("it is no Ed25519 key")
    digest = sha512(der[16:]).digest()
    secret = int.from_bytes(digest[:32], "little") & (2**254 - 8) | 2**254
    nonce = _hashed(digest[32:] + message)
    commitment = _times_base(nonce)
    proof = (nonce + _hashed(commitment + _times_base(secret) + message) * secret) % _ORDER
    return commitment + proof.to_bytes(32, "little")


def _encoded(part: bytes) -> bytes:
    return base64.urlsafe_b64encode(part).rstrip(b"=")


def sign_token(pem: str, now_s: int) -> str:
    """The operator's token, as node/cli/local-cluster/token.ts makes it."""
    claims = {"iss": "conclave", "aud": "conclave-admin", "sub": "operator", "iat": now_s, "exp": now_s + _VALID_S}
    signed = b".".join(_encoded(json.dumps(part).encode()) for part in ({"alg": "EdDSA", "typ": "at+jwt"}, claims))
    return (signed + b"." + _encoded(sign(pem, signed))).decode()
