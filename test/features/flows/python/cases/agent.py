"""The flows of executor.test.ts. What a step prints is how the test sees that it ran."""

import asyncio
import multiprocessing
import os
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timezone
from urllib.parse import urlsplit
from urllib.request import urlopen

from conclave import FinalError, OperationError, flow

GATEWAY = os.environ["OPENAI_BASE_URL"]


def say(text):
    sys.stdout.write(f"{text}\n")


def get(url):
    with urlopen(url) as answer:
        return answer.read().decode()


@flow
def crashes(run, start):
    def second(step):
        say(f"second {step.attempt} {step.key}")
        if step.attempt == 1:
            step.signal.wait()
            say(f"signal: {step.signal.reason}")
        return first * 2

    first = run.step("first", lambda: say("first") or start + 1)
    return run.step("second", second)


@flow
def branches(run, names):
    order = []

    def branch(name):
        run.event(name)
        order.append(name)
        return run.step("same name", lambda: f"{name} is number {len(order)}")

    results = run.all(lambda pair: run.all(branch, pair), [names[:2], names[2:]])
    run.event("end")
    return [results, order]


@flow
async def async_branches(run, names):
    order = []

    async def branch(name):
        await asyncio.create_task(run.event(name))
        for _ in range(10 * names.index(name)):
            await asyncio.sleep(0)
        order.append(name)
        return await run.step("same name", lambda: asyncio.sleep(0, f"{name} is number {len(order)}"))

    results = await asyncio.gather(run.all(branch, names[:2]), run.all([branch(name) for name in names[2:]]))
    await run.event("end")
    return [results, order]


@flow
def limited(run):
    return run.all(lambda name: run.event(name), "abc", parallel=2)


ways = {}


@flow
def wanders(run, way):
    ways[way] = ways.get(way, 0) + 1
    if ways[way] == 1:
        run.step("left", lambda: 1)
    elif way == "other":
        run.step("right", lambda: 2)
    else:
        return "early"
    run.event("on")


@flow
def requests(run, path):
    try:
        return run.step("get", lambda: get(f"{GATEWAY}/{path}"), retries=1)
    except OperationError as error:
        return [error.name, error.message]


class Busy(Exception):
    status_code = 429
    headers = {"retry-after": "0"}


@flow
def stays_busy(run):
    def work(step):
        if step.attempt <= 102:
            raise Busy("busy")
        return step.attempt

    return run.step("work", work, retries=0)


@flow
def sold_out(run):
    def reserve():
        error = FinalError("sold out")
        error.code = "E_STOCK"
        raise error

    run.step("reserve", reserve)


@flow
def keeps_code(run):
    try:
        run.call(sold_out)
    except OperationError as error:
        run.event("replayed")
        return error.code


@flow
def named_tuple(run):
    return run.step("split", lambda: urlsplit("a"))


@flow
def marked(run):
    def in_pool():
        with ThreadPoolExecutor() as pool:
            return pool.submit(get, f"{GATEWAY}/header").result()

    async def in_task():
        return await asyncio.to_thread(get, f"{GATEWAY}/header")

    works = [
        lambda: get(f"{GATEWAY}/header"),
        in_pool,
        in_task,
        lambda: run.all(get, [f"{GATEWAY}/header"])[0],
        lambda: get(os.environ["OTHER_URL"] + "/header"),
    ]
    return run.all(lambda work: run.step("get", work), works)


@flow
def times_out(run, is_async):
    async def awaits():
        try:
            await asyncio.sleep(3_600)
        except asyncio.CancelledError:
            say("the coroutine is cancelled")
            raise

    def blocks(step):
        step.signal.wait()
        say(f"the thread sees: {step.signal.reason}")

    return run.step("slow", awaits if is_async else blocks, timeout="200 ms", retries=0)


@flow(parallel=5)
def writes(run, is_async):
    def pieces(step):
        yield "one "
        if step.attempt == 1:
            raise ValueError("broke off")
        yield "\N{GRINNING FACE}" * 5_000

    async def async_pieces(step):
        for piece in pieces(step):
            yield piece

    return len(run.stream("text", async_pieces if is_async else pieces))


@flow(budget={"tokens": 100, "on_limit": "ask"})
def waits(run):
    length = run.call(writes, False)
    run.sleep("1 day")
    run.sleep(datetime(2020, 1, 1, tzinfo=timezone.utc))
    answer = run.approval("Publish?", length=length)
    return [bool(answer), answer.by, answer.comment]


@flow
def echoes(run, value):
    def noisy():
        print('{"type":"end","execution":1,"value":"0"}')
        subprocess.run(["sh", "-c", "echo from a child; cat"], check=True)
        return value

    return run.step("echo", noisy)


mended = set()


@flow
def mends(run):
    def work(name):
        if name == "b" and name not in mended:
            mended.add(name)
            raise FinalError("not yet")
        return name

    return run.all(lambda name: run.step(name, lambda: work(name)), "ab")


@flow
def wraps(run):
    def work(step):
        if step.attempt == 1:
            raise FinalError("not yet")
        return "mended"

    try:
        return run.step("work", work)
    except OperationError as error:
        raise ValueError("wrapped") from error


@flow
async def awaits_late(run, how):
    def work(step):
        if step.attempt == 1:
            raise FinalError("not yet")
        return step.attempt

    early = run.step("early", work)
    if how != "operation":
        early = asyncio.create_task(early)
    await run.event("failed")
    if how == "polled task" and early.done():
        await run.step("report", lambda: 0)
    try:
        caught = await run.step("caught", work)
    except OperationError:
        caught = await run.step("instead", lambda: "instead")
    return [caught, await early]


@flow
def overtakes(run):
    return run.all([lambda: run.sleep("1 min") or run.step("next", lambda: 1), lambda: run.event("on", timeout="1 min")])


@flow
def misuses(run, how):
    def in_thread():
        with ThreadPoolExecutor() as pool:
            return pool.submit(run.sleep, 1).result()

    return {
        "nested": lambda: run.step("outer", lambda: run.step("inner", time.time)),
        "thread": in_thread,
        "set": lambda: run.step("set", lambda: {1}),
        "keys": lambda: {1: 2},
        "called": lambda: run.step("called", 5),
        "results": lambda: run.all([1, 2]),
        "long": lambda: run.approval("?" * 2_001),
        "exit": lambda: sys.exit(3),
    }[how]()


@flow
def forks(run):
    def terminate_at_once():
        child = multiprocessing.get_context("fork").Process(target=time.sleep, args=(10,))
        child.start()
        child.terminate()
        child.join()
        return child.exitcode

    return run.step("fork", terminate_at_once)


@flow
def blocks(run):
    say("the function blocks")
    threading.Event().wait()


@flow(keep="90 days")
def labels(run):
    run.label("customer", 4711)
    run.label("state", "new")
    run.step("pay", lambda: run.label("state", "paid"))
    run.event("go")
    try:
        run.label("a=b", "c")
    except FinalError as error:
        return str(error)


main = crashes
