"""The counterpart of ../callers/flow.ts. Libraries are imported on first use, since they may be missing."""

import asyncio
import functools
import importlib
import json
import os
import queue
import subprocess
import sys
import threading
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from conclave import flow

URL = f"{os.environ['OPENAI_BASE_URL']}/chat/completions"
KEY = os.environ["OPENAI_API_KEY"]
HEADERS = {"authorization": f"Bearer {KEY}"}
POOL = ThreadPoolExecutor(1)
CREATING = threading.Lock()
SHARED = {}


def question(prompt):
    return {"model": "gpt-5", "messages": [{"role": "user", "content": prompt}]}


def shared(name, create):
    """All runs share one client with one connection, so the requests of the later runs wait in a queue."""
    with CREATING:
        if name not in SHARED:
            SHARED[name] = create()
        return SHARED[name]


def by_urllib(prompt, key=KEY):
    request = urllib.request.Request(URL, json.dumps(question(prompt)).encode(), {"authorization": f"Bearer {key}"})
    try:
        return urllib.request.urlopen(request).read().decode()
    except urllib.error.HTTPError as error:
        return error.read().decode()


def by_requests(prompt):
    import requests

    def create():
        session = requests.Session()
        session.mount("http://", requests.adapters.HTTPAdapter(pool_maxsize=1, pool_block=True))
        return session

    return shared("requests", create).post(URL, json=question(prompt), headers=HEADERS).text


def httpx_client(library, kind):
    module = importlib.import_module(library)
    return shared((library, kind), lambda: getattr(module, kind)(limits=module.Limits(max_connections=1), timeout=60))


def by_httpx(library, prompt):
    return httpx_client(library, "Client").post(URL, json=question(prompt), headers=HEADERS).text


async def by_async_httpx(library, prompt):
    return (await httpx_client(library, "AsyncClient").post(URL, json=question(prompt), headers=HEADERS)).text


async def by_aiohttp(prompt):
    import aiohttp

    session = shared("aiohttp", lambda: aiohttp.ClientSession(connector=aiohttp.TCPConnector(limit=1)))
    async with session.post(URL, json=question(prompt), headers=HEADERS) as answer:
        return await answer.text()


def by_openai(prompt):
    import openai

    return shared("openai", openai.OpenAI).chat.completions.create(**question(prompt)).model_dump_json()


async def by_async_openai(prompt):
    import openai

    return (await shared("async openai", openai.AsyncOpenAI).chat.completions.create(**question(prompt))).model_dump_json()


async def by_streams(prompt):
    """Writes head and body with one `writelines`, for which asyncio uses `sendmsg`."""
    body, target = json.dumps(question(prompt)).encode(), urllib.parse.urlsplit(URL)
    reader, writer = await asyncio.open_connection(target.hostname, target.port)
    head = f"POST {target.path} HTTP/1.1\r\nhost: a\r\nconnection: close\r\nauthorization: Bearer {KEY}\r\n"
    writer.writelines([f"{head}content-length: {len(body)}\r\n\r\n".encode(), body])
    answer = await reader.read()
    writer.close()
    return answer.decode()


async def by_worker(prompt):
    """The first step creates the worker, which thus has that step's context."""

    async def work():
        while True:
            asked, answer = await jobs.get()
            answer.set_result(await by_streams(asked))

    jobs, answer = shared("jobs", asyncio.Queue), asyncio.get_running_loop().create_future()
    shared("worker", lambda: asyncio.create_task(work()))
    await jobs.put((prompt, answer))
    return await answer


async def with_pooled_key(prompt):
    keys = shared("keys", asyncio.Queue)
    shared("filled", lambda: keys.put_nowait(KEY))
    key = await keys.get()
    answer = await asyncio.to_thread(by_urllib, prompt, key)
    await keys.put(key)
    return answer


def in_thread(prompt, key=KEY):
    answers = queue.SimpleQueue()
    threading.Thread(target=lambda: answers.put(by_urllib(prompt, key))).start()
    return answers.get()


def in_child(prompt, step):
    program = (
        "import sys, urllib.request as u; url, body, key = sys.argv[1:];"
        "print(u.urlopen(u.Request(url, body.encode(), {'authorization': 'Bearer ' + key})).read())"
    )
    given = [f"{step.base_url}/chat/completions", json.dumps(question(prompt)), step.api_key]
    return subprocess.check_output([sys.executable, "-c", program, *given], text=True)


CALLERS = {
    "urllib": by_urllib,
    "the streams of asyncio": by_streams,
    "a shared thread pool": lambda prompt: POOL.submit(by_urllib, prompt).result(),
    "a worker task": by_worker,
    "a key from a shared asyncio.Queue": with_pooled_key,
    "a plain thread": in_thread,
    "requests": by_requests,
    "httpx": functools.partial(by_httpx, "httpx"),
    "httpx (async)": functools.partial(by_async_httpx, "httpx"),
    "httpx2": functools.partial(by_httpx, "httpx2"),
    "httpx2 (async)": functools.partial(by_async_httpx, "httpx2"),
    "aiohttp": by_aiohttp,
    "openai": by_openai,
    "openai (async)": by_async_openai,
}
WITH_STEP = {
    "a plain thread with the step's key": lambda prompt, step: in_thread(prompt, step.api_key),
    "a child process with the step's key": in_child,
}


@flow
def python_callers(run, given):
    caller, prompt, together = given["caller"], given["prompt"], given["together"]
    meeting = shared((caller, together), lambda: threading.Barrier(together))

    async def finish(coming):
        answer = await coming
        await asyncio.to_thread(meeting.wait)
        return answer

    def ask(step):
        meeting.wait()
        answer = WITH_STEP[caller](prompt, step) if caller in WITH_STEP else CALLERS[caller](prompt)
        if asyncio.iscoroutine(answer):
            return finish(answer)
        meeting.wait()
        return answer

    return run.step("ask", ask, retries=0, timeout="1 min")
