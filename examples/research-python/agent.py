"""A research team: it plans, asks three researchers at once, streams a report, and publishes it if a person agrees."""

import json
import os
from urllib.parse import quote
from urllib.request import Request, urlopen

import model
from conclave import Run, flow

QUERY = {"type": "object", "properties": {"query": {"type": "string"}}}
TOOLS = [{"type": "function", "function": {"name": "web_search", "parameters": QUERY}}]


def search(arguments: str) -> str:
    with urlopen(f"{os.environ['SEARCH_URL']}?q={quote(json.loads(arguments)['query'])}", timeout=60) as answer:
        return answer.read().decode()


def publish(text: str, key: str) -> int:
    with urlopen(Request(os.environ["PUBLISH_URL"], text.encode(), {"idempotency-key": key}), timeout=60) as answer:
        return answer.status


@flow(parallel=20)
def researcher(run: Run, topic: str) -> str:
    messages = [{"role": "system", "content": "Find facts."}, {"role": "user", "content": topic}]
    while True:
        # With a limit to their answers, the calls of all researchers fit into the budget at once.
        message = run.step("model", lambda: model.ask(messages, tools=TOOLS, max_completion_tokens=4_000))
        messages.append(message)
        if not message.get("tool_calls"):
            return message["content"]
        for call in message["tool_calls"]:
            found = run.step("search", lambda: search(call["function"]["arguments"]))
            messages.append({"role": "tool", "tool_call_id": call["id"], "content": found})


@flow(
    budget={"tokens": 20_000},
    schedule={"cron": "0 7 * * MON-FRI", "time_zone": "Europe/Berlin", "input": "What is new in tidal power?"},
)
def research(run: Run, question: str) -> dict:
    split = [{"role": "user", "content": f"Split into three topics, as a JSON list: {question}"}]
    plan = run.step("model", lambda: model.ask(split))
    findings = run.all(lambda topic: run.call(researcher, topic), json.loads(plan["content"]))
    write = [{"role": "user", "content": "Write a report: " + "\n".join(findings)}]
    text = run.stream("report", lambda: model.stream(write))
    answer = run.approval("Publish this?", text=text, timeout="3 days")
    if answer.approved:
        run.step("publish", lambda step: publish(text, step.key))
    return {"approved": answer.approved, "by": answer.by}
