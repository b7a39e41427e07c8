"""Signs tokens with the key that `conclave up` made. This is the only module that needs the extra `local`."""

from __future__ import annotations

import base64
import json

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import load_pem_private_key

_VALID_S = 12 * 3_600


def _encoded(part: bytes) -> bytes:
    return base64.urlsafe_b64encode(part).rstrip(b"=")


def sign_token(pem: str, now_s: int) -> str:
    """The operator's token, as node/cli/local-cluster/token.ts makes it. Raises `ValueError` for another key."""
    key = load_pem_private_key(pem.encode(), None)
    if not isinstance(key, Ed25519PrivateKey):
        raise ValueError("it is no Ed25519 key")
    claims = {"iss": "conclave", "aud": "conclave-admin", "sub": "operator", "iat": now_s, "exp": now_s + _VALID_S}
    signed = b".".join(_encoded(json.dumps(part).encode()) for part in ({"alg": "EdDSA", "typ": "at+jwt"}, claims))
    return (signed + b"." + _encoded(key.sign(signed))).decode()
