"""Finds the nodes and the token of a cluster that `conclave up` has started here, as the command line does."""

from __future__ import annotations

import json
import os
import re
import subprocess
import time
from contextlib import closing, suppress
from http.client import HTTPException
from pathlib import Path
from typing import Callable
from urllib.parse import urlsplit

from ..errors import ClusterUnreachable
from .trust import Trust

_SIGN_AFTER_S = 3_600
_ASKED_MAX = 3
_ANSWER_WITHIN_S = 1
_DOCKER_LABELS = ("node", "port-first", "admin-scheme", "admin-host")


def read_address(given: str, needs_tls: bool) -> str:
    """Takes an address also without a scheme, which is HTTPS beyond loopback, and with a slash at its end."""
    is_plain = not needs_tls and re.match(r"(?i)(localhost|127(\.\d+){3}|\[::1\]):", given)
    whole = f"{'http' if is_plain else 'https'}://{given}" if re.match(r"[^/]+:\d+(/|$)", given) else given
    url = urlsplit(whole)
    if url.scheme not in ("http", "https") or not url.hostname or url.port == 0 or re.search(r"[\s@]", whole):
        raise ValueError(f'"{given}" is not the address of a node. Give one such as http://127.0.0.1:8000.')
    if needs_tls and url.scheme == "http":
        raise ValueError(f"{given} has no certificate to check with tls_fingerprint or tls_ca. Use https://.")
    return f"{url.scheme}://{url.netloc}{url.path.rstrip('/')}"


def read_token(given: str) -> str:
    token = re.sub(r"(?i)^Bearer\s+", "", given.strip())
    if not re.fullmatch(r"[\x21-\x7e]+", token):
        raise ValueError("The token has invalid characters. No request was sent. Copy it again.")
    return token


class Home:
    """The state directory of a cluster: `.conclave/<name>` in the working directory, or `<name>` in CONCLAVE_HOME."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._directory = Path(os.environ.get("CONCLAVE_HOME") or ".conclave", name).absolute()
        certificate = self._directory / "secrets" / "api-certificate.pem"
        self.certificate = certificate if certificate.exists() else None

    def addresses(self) -> list[str]:
        try:
            found = self._on_engines() or self._as_processes() or self._in_docker()
        except (OSError, ValueError, LookupError, TypeError, subprocess.SubprocessError) as error:
            raise self._unknown(f"The nodes of {self._directory} cannot be listed ({error})") from error
        if not found:
            raise self._unknown(f'There is no cluster "{self._name}" in {self._directory.parent}')
        return found

    def member_fingerprints(self, trust: Trust) -> list[str]:
        """Those of the members on other hosts, as in node/cli/client/client.ts. `trust` accepts the own nodes."""
        if not any((self._directory / file).exists() for file in ("host.json", "engines.json")):
            return []
        with suppress(ClusterUnreachable):
            for address in self.addresses()[:_ASKED_MAX]:
                with suppress(OSError, HTTPException, ValueError, LookupError):
                    with closing(trust.connect(address, _ANSWER_WITHIN_S)) as connection:
                        connection.request("GET", "/health/fingerprints")
                        if (answer := connection.getresponse()).status == 200:
                            return list(json.load(answer)["fingerprints"])
        stored = self._directory / "member-fingerprints"
        return stored.read_text().split() if stored.exists() else []

    def signer(self) -> Callable[[], str]:
        """Returns a function that returns a valid token, and signs a new one each hour."""
        token, signed_s = self._sign(), time.time()

        def valid() -> str:
            nonlocal token, signed_s
            if abs(time.time() - signed_s) > _SIGN_AFTER_S:
                token, signed_s = self._sign(), time.time()
            return token

        return valid

    def _sign(self) -> str:
        try:
            pem = (self._directory / "secrets" / "token-private.pem").read_text()
            from .signing import sign_token

            return sign_token(pem, int(time.time()))
        except ImportError as error:
            raise ClusterUnreachable(
                f"A token from the key in {self._directory} needs the package cryptography. No request was sent. Run "
                '"pip install cryptography", or give the output of "conclave token" as token= or CONCLAVE_TOKEN.',
                "notConnected",
            ) from error
        except (OSError, ValueError) as error:
            raise self._unknown(f"{self._directory} has no key for tokens that can be read") from error

    def _unknown(self, what: str) -> ClusterUnreachable:
        return ClusterUnreachable(
            f'{what}. No request was sent. Run this in the directory where "conclave up" was run, or give nodes= and '
            "token=, or CONCLAVE_ADMIN and CONCLAVE_TOKEN.",
            "notConnected",
        )

    def _on_engines(self) -> list[str]:
        file = self._directory / "engines.json"
        if not file.exists():
            return []
        layout, scheme = json.loads(file.read_bytes()), "https" if self.certificate else "http"
        return [
            f"{scheme}://{engine['admin']['host']}:{layout['portFirst'] + number - 1}"
            for engine in layout["engines"]
            for number in engine["nodes"]
        ]

    def _as_processes(self) -> list[str]:
        records = [json.loads(file.read_bytes()) for file in self._directory.glob("nodes/node-*/process.json")]
        records.sort(key=lambda record: record["number"])
        return [f"{'https' if each.get('https') else 'http'}://127.0.0.1:{each['adminPort']}" for each in records]

    def _in_docker(self) -> list[str]:
        """Only the engine knows these nodes, by the labels of docker/container.ts."""
        note = self._directory / "cluster.json"
        if not note.exists() or json.loads(note.read_bytes()).get("kind") != "docker":
            return []
        form = ",".join(f'{{{{.Label "conclave.{label}"}}}}' for label in _DOCKER_LABELS)
        command = ["docker", "ps", "--all", "--filter", f"label=conclave.cluster={self._name}", "--format", form]
        listed = subprocess.run(command, capture_output=True, text=True, check=True, timeout=15).stdout
        return sorted(
            f"{scheme or 'http'}://{host or '127.0.0.1'}:{int(port) + int(number) - 1}"
            for number, port, scheme, host in re.findall(r"(?m)^node-(\d+),(\d+),(\w*),(.*)$", listed)
        )
