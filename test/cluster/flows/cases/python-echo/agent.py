"""The counterpart of ../echo/flow.ts."""

import json
import os
import urllib.request

from conclave import OperationError, flow


@flow
def python_mirror(run, pieces):
    return run.stream("text", lambda: iter(pieces))


@flow
def python_echo(run, given):
    line = given["line"]

    def ask(step):
        for byte in f"{line}\n".encode():
            os.write(1, bytes([byte]))
        body = json.dumps({"model": "gpt-5", "messages": [{"role": "user", "content": event}]}).encode()
        request = urllib.request.Request(f"{step.base_url}/chat/completions", body, {"authorization": f"Bearer {step.api_key}"})
        return json.load(urllib.request.urlopen(request))["choices"][0]["message"]["content"]

    def fail():
        raise ValueError(line)

    text = run.call(python_mirror, given["pieces"])
    event = run.event("text")
    answer = run.step("model", ask)
    try:
        run.step(line, fail, retries=0)
    except OperationError as error:
        failure = error.message
    return {"text": text, "answer": answer, "failure": failure, "comment": run.approval(line, text=text).comment}
