"""Opens connections, and decides which certificates of nodes are accepted, as node/cli/local-cluster/trust.ts does."""

from __future__ import annotations

import base64
import re
import ssl
from contextlib import suppress
from functools import cached_property
from hashlib import sha256
from http.client import HTTPConnection, HTTPSConnection
from pathlib import Path
from urllib.parse import urlsplit


def _elements(der: bytes) -> list[tuple[bytes, bytes]]:
    """Splits DER into its elements, each as a whole and as its content."""
    found = []
    while der:
        count = der[1] & 0x7F if der[1] & 0x80 else 0
        end = 2 + count + (int.from_bytes(der[2 : 2 + count], "big") if count else der[1])
        found.append((der[:end], der[2 + count : end]))
        der = der[end:]
    return found


def _key_hash(certificate: bytes) -> bytes:
    """RFC 5280, 4.1: the public key is the sixth field after the optional version."""
    fields = _elements(_elements(_elements(certificate)[0][1])[0][1])
    return sha256(fields[6 if fields[0][0][0] == 0xA0 else 5][0]).digest()


def _read_fingerprint(text: str) -> bytes:
    if pinned := re.fullmatch(r"sha256//([A-Za-z0-9+/]{43})=?", text.strip()):
        return base64.b64decode(pinned[1] + "=")
    if re.fullmatch(r"[0-9a-fA-F]{64}", digits := re.sub("[: ]", "", text)):
        return bytes.fromhex(digits)
    raise ValueError(f'"{text}" is no fingerprint. Give sha256//… as "conclave up" shows it, or a SHA-256 hash in hex.')


class Trust:
    """With `fingerprints`, nothing else is accepted. `ca` replaces the system's and the cluster's `own`."""

    def __init__(self, fingerprints: str | None, ca: str | None, own: Path | None) -> None:
        self.is_given = bool(fingerprints or ca)
        self._ca = ca
        self._given = [_read_fingerprint(part) for part in fingerprints.split(",")] if fingerprints else []
        self._own: list[bytes] = []
        if own is not None and not self.is_given:
            first = re.search("-----BEGIN CERTIFICATE-----([^-]+)", own.read_text())
            if first is None:
                raise ValueError(f"{own} has no certificate in PEM. Restore that file, or remove it.")
            self._own = [_key_hash(base64.b64decode(first[1]))]

    def add_members(self, fingerprints: list[str]) -> None:
        """Accepts these like the cluster's own certificate. A member that announces nonsense only fails itself."""
        for text in fingerprints:
            with suppress(ValueError):
                self._own.append(_read_fingerprint(text))

    def connect(self, address: str, timeout_s: float) -> HTTPConnection:
        """Nothing has been sent on the connection. Raises `OSError`; for a certificate, `SSLCertVerificationError`."""
        url = urlsplit(address)
        if url.scheme == "http":
            plain = HTTPConnection(url.netloc, timeout=timeout_s)
            plain.connect()
            return plain
        if pins := self._given or self._own:
            unchecked = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            unchecked.check_hostname, unchecked.verify_mode = False, ssl.CERT_NONE
            pinned = HTTPSConnection(url.netloc, timeout=timeout_s, context=unchecked)
            pinned.connect()
            certificate = pinned.sock.getpeercert(binary_form=True) or b""
            if _key_hash(certificate) in pins or sha256(certificate).digest() in pins:
                return pinned
            pinned.close()
            if self._given:
                raise ssl.SSLCertVerificationError(1, f"the certificate of {address} has another fingerprint")
        checked = HTTPSConnection(url.netloc, timeout=timeout_s, context=self._authorities)
        checked.connect()
        return checked

    @cached_property
    def _authorities(self) -> ssl.SSLContext:
        return ssl.create_default_context(cafile=self._ca)
