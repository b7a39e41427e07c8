"""A plain tool-calling loop, which knows nothing of flows, inside one step."""

import json
import os
from urllib.parse import quote
from urllib.request import Request, urlopen

from conclave import FinalError, Run, flow

QUERY = {"type": "object", "properties": {"query": {"type": "string"}}}
TOOLS = [{"type": "function", "function": {"name": "web_search", "parameters": QUERY}}]
TURNS_MAX = 10


def ask(messages: list) -> dict:
    body = json.dumps({"model": "gpt-5", "messages": messages, "tools": TOOLS}).encode()
    headers = {"authorization": f"Bearer {os.environ['OPENAI_API_KEY']}", "content-type": "application/json"}
    with urlopen(Request(f"{os.environ['OPENAI_BASE_URL']}/chat/completions", body, headers), timeout=600) as answer:
        return json.load(answer)["choices"][0]["message"]


def web_search(query: str) -> str:
    with urlopen(f"{os.environ['SEARCH_URL']}?q={quote(query)}", timeout=60) as answer:
        return answer.read().decode()


def loop(prompt: str) -> str:
    messages = [{"role": "user", "content": prompt}]
    for _ in range(TURNS_MAX):
        message = ask(messages)
        messages.append(message)
        if not message.get("tool_calls"):
            return message["content"]
        for call in message["tool_calls"]:
            found = web_search(**json.loads(call["function"]["arguments"]))
            messages.append({"role": "tool", "tool_call_id": call["id"], "content": found})
    raise FinalError(f"The model has no answer after {TURNS_MAX} turns.")


# After a crash the loop begins again, and the gateway gives it the answers that it has paid for. Its tools run again.
@flow("python-loop")
def python_loop(run: Run, prompt: str) -> str:
    return run.step("loop", lambda: loop(prompt))
