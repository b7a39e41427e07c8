"""Builds the wheel (PEP 517) with the standard library alone, so that pip installs this folder without a network."""

import base64
import hashlib
import re
import zipfile
from pathlib import Path

_FIELDS = {"Name": "name", "Version": "version", "Summary": "description", "Requires-Python": "requires-python"}


def build_wheel(wheel_directory, config_settings=None, metadata_directory=None):
    text = Path("pyproject.toml").read_text()
    project = dict(re.findall(r'^([\w-]+) = "(.*)"$', text, re.MULTILINE))
    stem = f"{project['name']}-{project['version']}"
    sources = [*sorted(Path("conclave").rglob("*.py")), Path("conclave/py.typed")]
    files = {path.as_posix(): path.read_bytes() for path in sources}
    metadata = "".join(f"{field}: {project[key]}\n" for field, key in _FIELDS.items())
    extras = text.partition("[project.optional-dependencies]")[2].partition("\n[")[0]
    for extra, package in re.findall(r'^(\w+) = \["(.*)"\]$', extras, re.MULTILINE):
        metadata += f'Provides-Extra: {extra}\nRequires-Dist: {package}; extra == "{extra}"\n'
    files[f"{stem}.dist-info/METADATA"] = f"Metadata-Version: 2.1\n{metadata}License: Apache-2.0\n".encode()
    files[f"{stem}.dist-info/WHEEL"] = (
        b"Wheel-Version: 1.0\nGenerator: conclave\nRoot-Is-Purelib: true\nTag: py3-none-any\n"
    )
    record = ""
    for name, content in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
        record += f"{name},sha256={digest},{len(content)}\n"
    files[f"{stem}.dist-info/RECORD"] = f"{record}{stem}.dist-info/RECORD,,\n".encode()
    wheel_name = f"{stem}-py3-none-any.whl"
    with zipfile.ZipFile(Path(wheel_directory, wheel_name), "w") as wheel:
        for name, content in files.items():
            wheel.writestr(name, content)
    return wheel_name
