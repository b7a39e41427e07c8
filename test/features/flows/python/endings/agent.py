"""The flows of endings.test.ts: races, cancellations and `finally`. What they print is how the test sees their code run."""

import asyncio
import gc
import sys
import threading
from contextlib import contextmanager

from conclave import Cancelled, FinalError, flow


def say(text):
    sys.stdout.write(f"{text}\n")


@contextmanager
def held(run):
    try:
        yield
    finally:
        say(f"{run.id} with")


def names(run):
    try:
        yield from ("one", "two")
    finally:
        say(f"{run.id} generator")


@flow
def guarded(run):
    try:
        with held(run):
            for name in names(run):
                run.event(name)
    finally:
        say(f"{run.id} finally")


@flow
async def async_guarded(run):
    try:
        with held(run):
            for name in names(run):
                await asyncio.create_task(run.event(name))
    finally:
        say(f"{run.id} finally")


@flow
def collects(run):
    return run.step("collect", lambda: gc.collect() and None)


@flow
def holds(run, depth):
    def branch(name):
        try:
            run.call(holds, depth - 1) if depth > 0 and name == "a" else run.event("never")
        except Exception:
            say("swallowed")
        finally:
            run.step("release", lambda: say(f"released {depth}{name}"))

    run.all(branch, "ab")


@flow
async def async_holds(run, depth):
    async def branch(name):
        try:
            await (run.call(async_holds, depth - 1) if depth > 0 and name == "a" else asyncio.sleep(3_600))
        except Exception:
            say("swallowed")
        finally:
            await run.step("release", lambda: say(f"released {depth}{name}"))

    await asyncio.gather(branch("a"), branch("b"))


@flow
def answers(run):
    def pieces(step):
        yield "half"
        step.signal.wait()

    try:
        return run.stream("answer", pieces)
    except Cancelled as cancelled:
        return cancelled.pieces


@flow
async def chats(run, way):
    async def helper():
        return await run.event("msg")

    heard, kept = [], None
    while "bye" not in heard:
        if way == "wait_for":
            try:
                heard.append(await asyncio.wait_for(run.event("msg"), 60))
            except asyncio.TimeoutError:
                pass
            continue
        message = kept or asyncio.create_task(helper() if way == "helper" else run.event("msg"))
        if way == "timeout":
            await asyncio.wait([message], timeout=60)
        else:
            await asyncio.wait([message, asyncio.create_task(run.sleep(60))], return_when=asyncio.FIRST_COMPLETED)
        kept = message if way == "same task" and not message.done() else None
        if message.done():
            heard.append(message.result())
        elif way == "cancel":
            message.cancel()
        if not heard:
            await run.sleep(60)
    return heard


@flow
async def pairs(run):
    tasks = [asyncio.create_task(run.event("msg")) for _ in range(5)]
    done, _ = await asyncio.wait(tasks)
    for task in done:
        await run.step(task.result(), lambda: None)
    await run.event("end")
    return [task.result() for task in tasks]


@flow
async def forgets(run, how):
    def work():
        if how.startswith("failing"):
            raise FinalError("down")
        say(f"done {how}")

    async def helper(_=None):
        await run.step("first", lambda: None)
        await run.step("work", work)

    if how.endswith("step"):
        run.step("work", work)
    elif how.endswith("task"):
        asyncio.create_task(helper())
    else:
        run.all(helper, [1])
    return "result"


LOCK = threading.Lock()


@flow
def locks(run):
    with LOCK:
        return run.event("go")


@flow
def waits_widely(run):
    return len(run.all(lambda _: run.sleep("1 day"), range(1_000), parallel=1_000))


@flow
async def grouped(run, fails):
    def work(step):
        if fails and step.attempt == 1:
            raise FinalError("down")

    async with asyncio.TaskGroup() as group:
        group.create_task(run.step("work", work))
        group.create_task(run.event("go"))
    return "done"
