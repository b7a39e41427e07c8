import { expect, test } from 'vitest';
import type { ReplicaStore } from '../../../node/agents/replication/replica-store.ts';
import { Replication } from '../../../node/agents/replication/replication.ts';
import { StateBytes } from '../../../node/agents/replication/state-bytes.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { SendWindows } from '../../../node/kernel/wire/flow-control.ts';
import type { MessageOf, NodeId } from '../../../node/kernel/wire/message.ts';

/** A host copies an agent's state to `n2`, which the test plays. */
function hostOf(sequence: number) {
  const sent: string[] = [];
  const context = { self: 'n1', nowMs: 0, settings: defaultSettings } as Context;
  const sendUrgent = (_to: NodeId, { type, body }: { type: string; body: MessageOf<'replicate'> }): void => {
    sent.push(type === 'stateOffer' ? 'offer' : body.full ? 'all' : `since ${body.previousSequence}`);
  };
  Object.assign(context, { out: { sendUrgent } });
  const state = StateBytes.of(new Uint8Array(8), defaultSettings.statePartBytes);
  const source = {
    step: sequence,
    state,
    newest: () => ({ sequence: source.step, state: source.state }),
    all: () => [],
    resultsFrom: () => 0,
    after: () => ({ changes: [], results: [] }),
  };
  const events = { onProgress: () => {}, onDeposed: () => {} };
  const windows = { stepWindows: new SendWindows(context), offerWindows: new SendWindows(context) };
  const replication = new Replication({
    context,
    replicaStore: { later: (_name, _parts, run) => run(), ...windows } as ReplicaStore,
    agent: 'a',
    epoch: 7,
    holders: ['n2'],
    source,
    ...events,
  });
  const answer = (at: number, accepted = true): void =>
    replication.onReplicated('n2', {
      agent: 'a',
      epoch: 7,
      sequence: at,
      accepted,
      needsFull: !accepted,
      sealedEpoch: 7,
    });
  const later = (): void => {
    context.nowMs += defaultSettings.holderRetryMs;
    replication.pump();
  };
  return { replication, source, sent, answer, later };
}

test('a replica that lacks the base of an epoch gets the whole state once, however often it asks', () => {
  const { replication, sent, answer, later } = hostOf(5);
  replication.beginFrom({ epoch: 3, sequence: 4 });
  replication.pump();
  later();
  later();
  for (let i = 0; i < 3; i++) answer(5, false);
  expect(sent).toEqual(['since 4', 'since 4', 'since 4', 'all']);
  answer(5);
  expect(replication.durableSequence()).toBe(5);
});

test('a duplicate reply to a step does not send the next one twice', () => {
  const { replication, source, sent, answer, later } = hostOf(5);
  replication.pump();
  answer(5);
  source.step = 6;
  replication.pump();
  later();
  source.step = 7;
  answer(6);
  answer(6);
  expect(sent).toEqual(['all', 'since 5', 'since 5', 'since 6']);
  answer(7);
  replication.pump();
  expect(sent).toHaveLength(4);
});

test('a replica without capacity for a state gets it once it has shrunk', () => {
  const { replication, source, sent, later } = hostOf(5);
  const small = source.state;
  source.state = StateBytes.of(new Uint8Array(1024 * 1024), defaultSettings.statePartBytes);
  replication.pump();
  const refusal = { agent: 'a', epoch: 7, sequence: 5, accepted: false, needsFull: true, sealedEpoch: 7, isFull: true };
  replication.onReplicated('n2', refusal);
  later();
  Object.assign(source, { step: 6, state: small });
  later();
  expect(sent).toEqual(['offer', 'offer', 'all']);
});
