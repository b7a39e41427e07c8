import { describe, expect, test } from 'vitest';
import type { AgentLoss } from '../../../node/agents/model/agent-loss.ts';
import { ReplicaStore } from '../../../node/agents/replication/replica-store.ts';
import { restore } from '../../../node/agents/replication/restored.ts';
import { encodeManifest, StateBytes } from '../../../node/agents/replication/state-bytes.ts';
import { piecesFor } from '../../../node/agents/replication/state-copy.ts';
import { type RecoveredState, StateRecovery } from '../../../node/agents/replication/state-recovery.ts';
import type { Effect } from '../../../node/kernel/interface/effect.ts';
import type { Message, MessageOf } from '../../../node/kernel/wire/message.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { nodeContext } from '../../kernel/node-context.ts';

interface Step {
  epoch: number;
  sequence: number;
}

const foundOf = (...steps: Step[]): string[] => foundAmong(3, steps);

/**
 * The state from which a node begins epoch 6 of an agent, once the first of its replicas are sealed with these steps.
 * The node itself has no state of the agent, or this one.
 */
function foundAmong(holders: number, steps: Step[], here?: Step, loss?: AgentLoss): string[] {
  const context = nodeContext({ self: 'n9' });
  const found: string[] = [];
  const tell = (best: RecoveredState | undefined): void => void found.push(`${best?.epoch}/${best?.sequence}`);
  const replicaStore = new ReplicaStore(context, restore(new Map()), () => false);
  if (here !== undefined)
    replicaStore.storedStep = () => ({ ...here, state: StateBytes.of(toBytes('here'), 16), results: [] });
  const recovery = new StateRecovery({
    context,
    replicaStore,
    agent: 'a',
    epoch: 6,
    loss,
    previousReplicas: Array.from({ length: holders }, (_, i) => `n${i + 1}`),
    onFound: tell,
    onDeposed: () => void found.push('deposed'),
  });
  recovery.seal();
  for (const [at, made] of steps.entries()) {
    const step = { ...made, checksum: at + 1 };
    const checkpoint = { ...step, state: toBytes(`${step.epoch}/${step.sequence}`), results: [] };
    const sealed = { agent: 'a', epoch: 6, granted: true, sealedEpoch: 6, kept: step, checkpoint };
    recovery.onSealed(`n${at + 1}`, sealed);
  }
  return found;
}

describe('an agent is recovered', () => {
  const ofOldHost = { epoch: 3, sequence: 40 };
  const ofNewHost = { epoch: 4, sequence: 7 };

  test("an agent continues from its last host's state, even if an earlier host was ahead without an acknowledgement", () => {
    expect(foundOf(ofOldHost, ofNewHost)).toEqual(['4/7']);
    expect(foundOf(ofNewHost, ofOldHost)).toEqual(['4/7']);
  });

  test('an agent continues from the later of two steps of an epoch, once a majority is sealed', () => {
    expect(foundOf(ofNewHost)).toEqual([]);
    expect(foundOf(ofNewHost, { epoch: 4, sequence: 8 })).toEqual(['4/8']);
    expect(foundOf({ epoch: 4, sequence: 8 }, ofNewHost)).toEqual(['4/8']);
  });

  test("an agent continues from its new host's state if that is newer and was not accepted as lost", () => {
    const decided = { index: 5, from: 'n1', epoch: 4, sequence: 7, missing: [], lost: undefined };
    expect(foundAmong(1, [ofNewHost], { epoch: 4, sequence: 9 })).toEqual(['4/9']);
    expect(foundAmong(1, [ofNewHost], { epoch: 4, sequence: 9 }, decided)).toEqual(['4/7']);
    expect(foundAmong(1, [ofNewHost], { epoch: 6, sequence: 9 }, decided)).toEqual(['6/9']);
  });

  test('half of an even number of replicas is enough, since acknowledged steps are on more than half', () => {
    expect(foundAmong(2, [ofNewHost])).toEqual(['4/7']);
    expect(foundAmong(4, [ofOldHost])).toEqual([]);
    expect(foundAmong(4, [ofOldHost, ofNewHost])).toEqual(['4/7']);
  });
});

/** A recovery on a node that has no copy. `found` gets the sequence of its result. */
function recoveryFrom(previousReplicas: string[]) {
  const context = nodeContext({ self: 'n9' });
  const found: (number | undefined)[] = [];
  const replicaStore = new ReplicaStore(context, restore(new Map()), () => false);
  const recovery = new StateRecovery({
    context,
    replicaStore,
    agent: 'a',
    epoch: 6,
    previousReplicas,
    onFound: (best) => void found.push(best?.sequence),
    onDeposed: () => {},
  });
  return { context, replicaStore, found, recovery };
}

test('a step whose only replica falls silent is given up once a majority of the others is sealed', () => {
  const { context, found, recovery } = recoveryFrom(['n1', 'n2', 'n3', 'n4', 'n5']);
  const sealed = (node: string, sequence: number): void => {
    const state = StateBytes.of(toBytes(`state of step ${sequence}`), 4);
    const kept = { epoch: 4, sequence, checksum: state.checksum };
    const content =
      node === 'n1' ? { state: new Uint8Array(), parts: encodeManifest(state) } : { state: state.bytes() };
    const checkpoint = { ...kept, ...content, results: [] };
    recovery.onSealed(node, { agent: 'a', epoch: 6, granted: true, sealedEpoch: 6, kept, checkpoint });
  };
  const timeOut = (): void => {
    context.nowMs += context.settings.holderRetryMs;
    recovery.tick();
  };
  sealed('n1', 8);
  sealed('n2', 7);
  sealed('n3', 6);
  for (let round = 0; round < 5; round++) timeOut();
  expect(found).toEqual([]);
  sealed('n4', 6);
  timeOut();
  expect(found).toEqual([7]);
});

test('a seal is repeated as a probe, whose answer does not count but shows that the state was lost', () => {
  const { context, found, recovery } = recoveryFrom(['n1']);
  const asked = (): string[] =>
    context.out.take().flatMap((effect) => {
      if (effect.type !== 'send' || effect.message.type !== 'seal') return [];
      return effect.message.body.known === undefined ? 'state' : 'probe';
    });
  recovery.seal();
  recovery.tick();
  recovery.tick();
  expect(asked()).toEqual(['state', 'probe', 'probe']);

  const kept = { epoch: 4, sequence: 7, checksum: 1 };
  const sealed = { agent: 'a', epoch: 6, granted: true, sealedEpoch: 6, kept };
  recovery.onSealed('n1', sealed);
  recovery.onSealed('n1', sealed);
  expect(found).toEqual([]);
  expect(asked()).toEqual(['state']);
  recovery.onSealed('n1', { ...sealed, checkpoint: { ...kept, state: toBytes('state'), results: [] } });
  expect(found).toEqual([7]);
});

describe('replicas that have cut the same state into different parts', () => {
  const bytes = toBytes('the state of step 8');
  const cuts: Record<string, StateBytes> = { n1: StateBytes.of(bytes, 4), n2: StateBytes.of(bytes, 7) };

  function sealedByBoth() {
    const { context, replicaStore, found, recovery } = recoveryFrom(['n1', 'n2', 'n3']);
    const sealed = (node: string): void => {
      const state = cuts[node] as StateBytes;
      const kept = { epoch: 4, sequence: 8, checksum: state.checksum };
      const checkpoint = { ...kept, state: new Uint8Array(), parts: encodeManifest(state), results: [] };
      recovery.onSealed(node, { agent: 'a', epoch: 6, granted: true, sealedEpoch: 6, kept, checkpoint });
    };
    /** These nodes answer the open requests for parts; the other requests are lost. */
    const answer = (...nodes: string[]): void => {
      for (const effect of context.out.take()) {
        if (effect.type !== 'send' || effect.message.type !== 'stateFetch' || !nodes.includes(effect.to)) continue;
        recovery.onPieces(effect.to, piecesFor(effect.message.body, cuts[effect.to], 100));
      }
      context.nowMs += 1;
      replicaStore.runLater();
    };
    const timeOuts = (count: number, ...answering: string[]): void => {
      for (let round = 0; round < count; round++) {
        context.nowMs += context.settings.holderRetryMs;
        recovery.tick();
        answer(...answering);
      }
    };
    sealed('n1');
    sealed('n2');
    return { found, sealed, answer, timeOuts };
  }

  test('cost no timeout', () => {
    const { found, answer } = sealedByBoth();
    answer('n1', 'n2');
    expect(found).toEqual([8]);
  });

  test.each(['n1', 'n2'])('do not keep the recovery from the state of %s when the other falls silent', (alive) => {
    const { found, timeOuts } = sealedByBoth();
    timeOuts(2, alive);
    expect(found).toEqual([8]);
  });

  test.each(['n1', 'n2'])('leave the recovery able to use %s when it is the only one that comes back', (back) => {
    const { found, sealed, timeOuts } = sealedByBoth();
    timeOuts(6);
    expect(found).toEqual([]);
    sealed(back);
    timeOuts(3, back);
    expect(found).toEqual([8]);
  });
});

describe('a replica whose parts do not match its offer', () => {
  const bytes = toBytes('the state of step 8');
  const [first, second] = [StateBytes.of(bytes, 4), StateBytes.of(bytes, 7)];
  const sendsSecond = (request: MessageOf<'stateFetch'>) => piecesFor(request, second, 100);

  /** The only replica has offered its first cut. From then on it makes this offer, and answers in this way. */
  function recoverWith(offered: StateBytes, answer = sendsSecond) {
    const { context, replicaStore, found, recovery } = recoveryFrom(['n1']);
    const reports: string[] = [];
    const offer = (state: StateBytes): void => {
      const kept = { epoch: 4, sequence: 8, checksum: state.checksum };
      const checkpoint = { ...kept, state: new Uint8Array(), parts: encodeManifest(state), results: [] };
      recovery.onSealed('n1', { agent: 'a', epoch: 6, granted: true, sealedEpoch: 6, kept, checkpoint });
    };
    offer(first);
    for (let round = 0; round < 30; round++) {
      for (const effect of context.out.take()) {
        if (effect.type === 'report') reports.push(effect.report.kind);
        if (effect.type !== 'send') continue;
        if (effect.message.type === 'seal') offer(offered);
        if (effect.message.type === 'stateFetch') recovery.onPieces('n1', answer(effect.message.body));
      }
      context.nowMs += context.settings.holderRetryMs / 2;
      replicaStore.runLater();
      if (recovery.isInProgress) recovery.tick();
    }
    return { found, reports };
  }

  test('is asked again, since a restart may have changed its parts', () => {
    expect(recoverWith(second)).toEqual({ found: [8], reports: [] });
  });

  test('is asked again if it no longer has parts with the requested numbers', () => {
    let answers = 0;
    const restartsMidway = (request: MessageOf<'stateFetch'>) =>
      answers++ === 0 ? piecesFor(request, first, 12) : sendsSecond(request);
    expect(recoverWith(second, restartsMidway)).toEqual({ found: [8], reports: [] });
  });

  test('is reported if it repeats the offer', () => {
    expect(recoverWith(first)).toEqual({ found: [], reports: ['stateMismatch'] });
  });
});

test.each([1_200, 3_000])(
  'a recovery ends although replicas with different parts answer only after %i ms',
  (delayMs) => {
    const { context, replicaStore, found, recovery } = recoveryFrom(['n1', 'n2', 'n3']);
    const bytes = Uint8Array.from({ length: 1_000_000 }, (_, at) => (at * at) >> 7);
    const cuts: Record<string, StateBytes> = { n1: StateBytes.of(bytes, 16_000), n2: StateBytes.of(bytes, 15_000) };
    const answer = (node: string, message: Message): void => {
      const state = cuts[node];
      if (state === undefined) return;
      if (message.type === 'stateFetch') return recovery.onPieces(node, piecesFor(message.body, state, bytes.length));
      const kept = { epoch: 4, sequence: 8, checksum: state.checksum };
      const checkpoint = { ...kept, state: new Uint8Array(), parts: encodeManifest(state), results: [] };
      const isProbe = 'known' in message.body;
      const sealed = { agent: 'a', epoch: 6, granted: true, sealedEpoch: 6, kept };
      recovery.onSealed(node, isProbe ? sealed : { ...sealed, checkpoint });
    };
    const tickMs = 100;
    const sent: Effect[][] = [];
    while (found.length === 0 && sent.length * tickMs < 20 * delayMs) {
      recovery.tick();
      sent.push(context.out.take());
      context.nowMs += tickMs;
      for (const effect of sent.at(-delayMs / tickMs) ?? [])
        if (effect.type === 'send') answer(effect.to, effect.message);
      replicaStore.runLater();
    }
    expect(found).toEqual([8]);
  },
);
