import { describe, expect, test } from 'vitest';
import { AgentDeletion } from '../../../node/agents/controllers/deletion-guard.ts';
import type { ReplicaStore } from '../../../node/agents/replication/replica-store.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import type { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { DeletedAgent } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { proposals } from '../../kernel/proposals.ts';

const index = 9;

/** The leader n9 completes the deletion of an agent of which it holds nothing. */
class Scene {
  readonly proposed: Draft[] = [];
  readonly endings: AgentDeletion;
  readonly #context: Context;
  /** Answers the last proposal. */
  answer = (_result: object): void => {};

  constructor(holders: NodeId[], out: readonly NodeId[] = []) {
    this.#context = { self: 'n9', settings: defaultSettings, out: new Outbox(), nowMs: 0 } as unknown as Context;
    const log = {
      state: { deletedAgents: new Map<string, DeletedAgent>([['x', { index, holders }]]) },
      isReady: () => true,
      mayLead: () => true,
      ...proposals((draft, done: Scene['answer']) => {
        this.proposed.push(draft);
        this.answer = done;
      }),
    };
    const isOut = (node: NodeId): boolean => out.includes(node);
    this.endings = new AgentDeletion(this.#context, log as unknown as ReplicatedLog, {} as ReplicaStore, isOut);
    this.pass(0);
  }

  pass(ms: number): void {
    this.#context.nowMs += ms;
    this.endings.tick();
  }

  /** The replicas that are asked to refuse everything of the agent from here on. */
  asked(): NodeId[] {
    return this.#context.out
      .take()
      .flatMap((effect) => (effect.type === 'send' && effect.message.type === 'seal' ? [effect.to] : []));
  }

  sealed(node: NodeId, granted = true, epoch = index): void {
    this.endings.onSealed(node, { agent: 'x', epoch, granted, sealedEpoch: epoch, entries: [] });
  }
}

const gone = { kind: 'agentGone', agent: 'x', index };

describe('deletion of an agent', () => {
  test('a deleted agent is gone once only a minority of its replicas is unsealed', () => {
    const scene = new Scene(['n1', 'n2', 'n3']);
    expect(scene.asked()).toEqual(['n1', 'n2', 'n3']);
    scene.sealed('n1');
    scene.sealed('n1');
    scene.sealed('n2', false);
    scene.sealed('n3', true, index - 1);
    scene.sealed('n4');
    scene.pass(defaultSettings.holderRetryMs);
    expect([scene.asked(), scene.proposed]).toEqual([['n2', 'n3'], []]);
    scene.sealed('n3');
    expect(scene.proposed).toEqual([gone]);
  });

  test('a deleted agent with an even number of replicas is gone when half of them are sealed', () => {
    const scene = new Scene(['n1', 'n2', 'n3', 'n4']);
    scene.sealed('n1');
    expect(scene.proposed).toEqual([]);
    scene.sealed('n3');
    expect(scene.proposed).toEqual([gone]);
  });

  test('a deleted agent that never answered is gone at once', () => {
    expect(new Scene([]).proposed).toEqual([gone]);
  });

  test('a deleted agent with disconnected replicas is gone once a host there must have stopped', () => {
    const scene = new Scene(['n1', 'n2', 'n3'], ['n2', 'n3']);
    scene.pass(defaultSettings.fenceMs - 1);
    expect(scene.proposed).toEqual([]);
    scene.pass(defaultSettings.fenceMs);
    expect(scene.proposed).toEqual([gone]);
  });

  test('the fencing delay does not restart when the log refuses the end of the deletion transiently', () => {
    const scene = new Scene(['n1', 'n2', 'n3'], ['n1', 'n2', 'n3']);
    scene.pass(defaultSettings.fenceMs);
    scene.answer({ ok: false, error: { code: 'backlogFull' } });
    scene.pass(defaultSettings.holderRetryMs);
    expect(scene.proposed).toEqual([gone, gone]);
  });
});
