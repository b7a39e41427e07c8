import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { keeperInPython } from '../../../host/store-agents.ts';

export const exampleFolder = fileURLToPath(new URL('../../../../examples/remote-python', import.meta.url));

/** The example's agent, with tasks that refuse, report progress, wait for a cancellation, send and set timers; and a keeper. */
export const testedProgram = `
import time
from conclave_agent import Agent
from conclave_remote import serve

class Tally(Agent):
    def init(self):
        return {"sum": self.context.get("config", {}).get("start", 0)}

    def handle(self, task):
        self.state["sum"] += task.get("add", 0)
        if "refuse" in task:
            raise ValueError(task["refuse"])
        if "wait" in task:
            self.progress("waiting")
            while not self.cancelled:
                time.sleep(0.005)
            raise ValueError(self.cancel_reason)
        if "send" in task:
            self.send(task["send"], {"add": 100})
            self.set_timer("later", {"add": 1000}, after_ms=1)
        return task.get("echo", self.state["sum"])

${keeperInPython}
serve({"tally": Tally, "keeper": Keeper})`;

/** A Python program that registers, as a process of its own. */
export class PythonRegistrant {
  readonly #child: ChildProcess;
  readonly #ended: Promise<unknown>;

  /** `program`: the arguments that name what Python runs in the example's folder. */
  constructor(python: string, program: readonly string[], token: string, options: readonly string[]) {
    this.#child = spawn(python, ['-B', ...program, ...options], {
      cwd: exampleFolder,
      env: { CONCLAVE_TOKEN: token },
      stdio: 'ignore',
    });
    this.#ended = once(this.#child, 'exit');
  }

  async end(signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
    this.#child.kill(signal);
    await this.#ended;
  }
}
