"""Chat completions with the standard library. The address and the key are those of the node's model gateway."""

import json
import os
from typing import Any, Iterator
from urllib.request import Request, urlopen


def _post(**body: Any) -> Any:
    headers = {"authorization": f"Bearer {os.environ['OPENAI_API_KEY']}", "content-type": "application/json"}
    url = f"{os.environ['OPENAI_BASE_URL']}/chat/completions"
    return urlopen(Request(url, json.dumps({"model": "gpt-5", **body}).encode(), headers), timeout=600)


def ask(messages: list, **more: Any) -> dict:
    with _post(messages=messages, **more) as answer:
        return json.load(answer)["choices"][0]["message"]


def stream(messages: list) -> Iterator[str]:
    with _post(messages=messages, stream=True) as answer:
        for line in answer:
            if line.strip() == b"data: [DONE]":
                return
            if line.startswith(b"data:"):
                for choice in json.loads(line[len(b"data:") :]).get("choices", []):
                    yield choice["delta"].get("content") or ""
    # urllib takes a connection that was cut for the end, and half a report must not be kept.
    raise ConnectionError("The model's stream broke off.")
