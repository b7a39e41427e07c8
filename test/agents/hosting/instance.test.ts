import { describe, expect, test } from 'vitest';
import { Instance } from '../../../node/agents/hosting/instance.ts';
import { spaces } from '../../../node/agents/model/row-spaces.ts';
import { changeBetween } from '../../../node/agents/model/state-change.ts';
import { kindOf } from '../../../node/agents/model/task.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { fromBytes, joined, noBytes, toBytes } from '../../../node/lib/text.ts';
import { nodeContext } from '../../kernel/node-context.ts';
import { emptyReplicas, instanceEvents, seed } from './instance-parts.ts';

/** An agent that this node takes over from itself, while the only replica's seal is being written. */
function recovering(planned = false, version = 1) {
  const out = new Outbox();
  const context = nodeContext({ boot: 2, out });
  const replicaStore = emptyReplicas(context);
  seed(replicaStore, { epoch: 3, sequence: 1 }, (rows) => rows.put(spaces.state, noBytes));
  const assignment = {
    agent: 'a',
    agentType: 't',
    source: '',
    created: 1,
    epoch: 5,
    holders: ['n1'],
    previousReplicas: ['n1'],
    planned,
    version,
  };
  const instance = new Instance(context, replicaStore, assignment, instanceEvents());
  instance.begin();
  const batches = out.take().flatMap((effect) => (effect.type === 'persist' ? [effect.id] : []));
  const settleDisk = () => {
    for (const id of batches) out.persisted(id);
    out.runCompletions();
    return out.take().map(({ type }) => type);
  };
  /** Completes all writes, with their consequences. */
  const sync = (): string[] => {
    for (const id of batches.splice(0)) out.persisted(id);
    out.runCompletions();
    const effects = out.take();
    for (const effect of effects) if (effect.type === 'persist') batches.push(effect.id);
    return [...effects.map(({ type }) => type), ...(batches.length > 0 ? sync() : [])];
  };
  return { instance, context, replicaStore, out, settleDisk, sync };
}

describe('an instance', () => {
  test('an instance starts when a majority of the previous replicas is sealed', () => {
    expect(recovering().settleDisk()).toEqual(['startAgent', 'persist']);
  });

  test('an instance that ended while its seal was being written starts nothing', () => {
    const { instance, out, settleDisk } = recovering();
    instance.end();
    expect(out.take().map(({ type }) => type)).toEqual(['stopAgent']);
    expect(settleDisk()).toEqual([]);
  });

  test('an instance that another agent crashed is always restarted, one that crashed by itself only a few times', () => {
    const { instance, context, out, settleDisk } = recovering();
    settleDisk();
    instance.onStarted(new Uint8Array([1]));
    out.take();
    const types = (innocent: boolean) => {
      instance.onFailed('its thread ended', innocent);
      return out.take().map(({ type }) => type);
    };
    for (let at = 0; at < 20; at++) expect(types(true)).toContain('startAgent');
    const own = Array.from({ length: 20 }, () => {
      const atOnce = types(false).includes('startAgent');
      context.nowMs += 30_000;
      instance.tick();
      return atOnce ? 'at once' : out.take().some(({ type }) => type === 'startAgent') ? 'later' : 'never';
    });
    expect(own.slice(0, 5)).toEqual(['at once', 'later', 'later', 'later', 'later']);
    expect(own.slice(5)).not.toContain('later');
  });

  test('a failure before the first task does not count as an attempt of that task', () => {
    const { instance, context, sync } = recovering();
    sync();
    instance.onStarted(new Uint8Array([1]));
    sync();
    instance.onActive();
    const rest = { key: '', retry: '', progress: false, kind: kindOf('t'), priority: 5, deadlineMs: 1e9, origin: 'n1' };
    instance.submit({ task: 't', payload: new Uint8Array([1]), ...rest });
    expect(sync()).toContain('runTask');
    const startsAtOnce = Array.from({ length: limits.taskFailuresMax + 1 }, () => {
      instance.onFailed('it hung', false, true);
      const isAtOnce = sync().includes('startAgent');
      context.nowMs += 5_000;
      instance.tick();
      sync();
      instance.onStarted(new Uint8Array([1]));
      expect(sync()).toContain('runTask');
      return isAtOnce;
    });
    expect(startsAtOnce).toEqual([true, false, false, false]);
    expect(instance.tasks().setAside).toEqual([]);
  });

  test('an instance that another agent crashed during its start is restarted', () => {
    const { instance, out, settleDisk } = recovering();
    settleDisk();
    instance.onFailed('its thread ended', true);
    expect(out.take().map(({ type }) => type)).toContain('startAgent');
  });

  test('an instance that learns of a later epoch while it records a failed attempt ends in the same turn', () => {
    const { instance, replicaStore, out, sync } = recovering(true);
    sync();
    instance.onStarted(new Uint8Array([1]));
    sync();
    instance.onActive();
    const task = {
      task: 't',
      payload: new Uint8Array(0),
      deadlineMs: 1_000,
      origin: 'n1',
      kind: kindOf('t'),
      priority: 5,
      key: '',
    };
    instance.submit({ ...task, retry: '', progress: false });
    expect(sync()).toContain('runTask');
    expect(instance.queueDepth).toBe(1);
    replicaStore.seal('a', 7, undefined, () => {});
    sync();
    instance.onFailed('it crashed');
    expect(instance.hasEnded).toBe(false);
    out.runCompletions();
    expect([instance.hasEnded, instance.queueDepth]).toEqual([true, 0]);
    const types = out.take().map(({ type }) => type);
    expect(types.at(-1)).toBe('stopAgent');
    expect(types).not.toContain('runTask');
  });

  test('an instance of an older epoch is not restarted when its failure is reported', () => {
    const { instance, out, settleDisk } = recovering();
    settleDisk();
    instance.depose();
    out.take();
    instance.onFailed('its thread ended');
    expect(out.take()).toEqual([]);
  });
});

describe('an upgraded instance whose conversion is not recorded yet', () => {
  function running() {
    const stage = recovering(false, 2);
    const { instance, sync, out } = stage;
    sync();
    instance.onStarted(toBytes('<>'));
    sync();
    instance.onActive();
    const rest = { key: '', retry: '', progress: false, kind: kindOf('t'), priority: 5, deadlineMs: 1e9, origin: 'n1' };
    instance.submit({ task: 't', payload: noBytes, ...rest });
    expect(sync()).toContain('runTask');
    /** The task inserts `rest`, after the chunks, between the brackets. */
    const ran = (rest: string, value = toBytes('1')): void => {
      const update = changeBetween(toBytes('<>'), toBytes(`<${rest}>`));
      instance.onRan({ task: 't', ok: true, value, update, outputs: undefined });
    };
    /** The state from which the code would restart. */
    const state = (): string => {
      instance.restartCode();
      const start = out.take().findLast((effect) => effect.type === 'startAgent');
      return fromBytes(joined([start?.state ?? noBytes]));
    };
    return { ...stage, ran, state };
  }

  test('the chunks of a task stay out of the conversion when the upgrade settles before the task ends', () => {
    const { instance, ran, state } = running();
    instance.onChunk(toBytes('first '));
    instance.onUpgradeSettled();
    ran('last');
    expect(state()).toBe('<first last>');
  });

  test('events that arrive together with the cause of a restart are not taken for those of the new code', () => {
    const { instance, out, ran } = running();
    ran('last', new Uint8Array(limits.resultBytesMax + 1));
    expect(instance.runner.isOf(5)).toBe(false);
    expect(out.take().map(({ type }) => type)).toContain('startAgent');
    expect(instance.runner.isOf(5)).toBe(true);
  });
});
