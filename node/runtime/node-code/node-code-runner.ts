import { setImmediate as nextTurn } from 'node:timers/promises';
import { joined, noBytes } from '../../core/primitives/bytes.ts';
import { reasonBytes, toBytes } from '../../core/primitives/text.ts';
import type { NodeAgent } from '../../flows/model/node-agent.ts';
import type { Runner, RunnerEvents, StartedInstance } from '../runner/ports.ts';

interface Instance {
  agent: string;
  epoch: number;
  /** Undefined until the state is restored. */
  code: NodeAgent | undefined;
}

/** The node answers others between two such parts of a state. */
const restoredBytesMax = 512 * 1024;

/** `create` rejects with the reason why the agent cannot start. */
export function createNodeCodeRunner(
  events: RunnerEvents,
  create: (instance: StartedInstance) => Promise<NodeAgent>,
): Runner {
  const instances = new Map<string, Instance>();
  const at = (agent: string, epoch: number): Instance | undefined =>
    instances.get(agent)?.epoch === epoch ? instances.get(agent) : undefined;

  const stop = (instance: Instance | undefined): void => {
    if (instance === undefined) return;
    instances.delete(instance.agent);
    instance.code?.stop();
  };

  const fail = (instance: Instance, error: unknown, atRest: boolean): void => {
    if (instances.get(instance.agent) !== instance) return;
    stop(instance);
    events.failed(
      instance.agent,
      instance.epoch,
      error instanceof Error ? error.message : String(error),
      false,
      atRest,
    );
  };

  const begin = async (instance: Instance, order: StartedInstance): Promise<void> => {
    const code = await create(order);
    const parts = order.state === undefined ? [] : [order.state, ...(order.more ?? [])];
    await restore(code, parts);
    if (instances.get(instance.agent) !== instance) return;
    instance.code = code;
    code.start(order.isPaused);
    // The versions of a type have the same state, but the core takes that of another version from its runner.
    events.started(instance.agent, instance.epoch, order.change === undefined ? noBytes : joined(parts));
  };

  return {
    start(order) {
      const instance = { agent: order.agent, epoch: order.epoch, code: undefined };
      stop(instances.get(order.agent));
      instances.set(order.agent, instance);
      begin(instance, order).catch((error) => fail(instance, error, true));
    },
    run(agent, epoch, task, payload) {
      const instance = at(agent, epoch);
      try {
        if (instance?.code !== undefined) step(events, instance, instance.code, task, payload);
      } catch (error) {
        if (instance !== undefined) fail(instance, error, false);
      }
    },
    query(agent, epoch, request, question) {
      at(agent, epoch)?.code?.query(question, (answer) => events.queried?.(request, answer));
    },
    // A task is done when `run` returns.
    recall: (agent, epoch) => events.returned(agent, epoch, [], 'recall'),
    cancel() {},
    stop: (agent, epoch) => stop(at(agent, epoch)),
    renew(agent, from, epoch) {
      const instance = at(agent, from);
      if (instance !== undefined) instance.epoch = epoch;
    },
    prepare: ({ agent, migration }) => void nextTurn().then(() => events.prepared(agent, migration, '')),
    release() {},
    async stopAll() {
      for (const instance of instances.values()) stop(instance);
    },
  };
}

async function restore(code: NodeAgent, parts: readonly Uint8Array[]): Promise<void> {
  let bytes = 0;
  for (const part of parts) {
    for (let offset = 0; offset < part.byteLength; offset += restoredBytesMax) {
      const next = part.subarray(offset, offset + restoredBytesMax);
      code.restore(next);
      bytes += next.byteLength;
      if (bytes < restoredBytesMax) continue;
      bytes = 0;
      await nextTurn();
    }
  }
}

function step(
  events: RunnerEvents,
  { agent, epoch }: Instance,
  code: NodeAgent,
  task: string,
  payload: Uint8Array,
): void {
  const { result, change, refusal, send = [], timers = [] } = code.run(task, payload);
  const outputs = send.length + timers.length === 0 ? undefined : toBytes(JSON.stringify({ send, timers }));
  if (refusal === undefined) events.ran(agent, epoch, task, true, toBytes(JSON.stringify(result)), change, outputs);
  else events.ran(agent, epoch, task, false, reasonBytes(refusal), undefined);
  code.stepped?.();
}
