import { expect, test } from 'vitest';
import { majorityOf } from '../../../consensus/quorum.ts';
import { AgentState } from '../../../node/agents/hosting/agent-state.ts';
import { StateReads } from '../../../node/agents/hosting/state-reads.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { nodeContext } from '../../kernel/node-context.ts';
import { emptyReplicas } from './instance-parts.ts';

const epoch = 5;

/** Reads of an agent that runs on n1, with replicas n1, n2 and n3. */
class Scene {
  readonly #out = new Outbox();
  readonly #state = new AgentState(defaultSettings);
  readonly reads: StateReads;
  /** The steps shown to readers; undefined for those that have to ask again. */
  readonly shown: (number | undefined)[] = [];

  constructor() {
    const context = nodeContext({ out: this.#out });
    const replicaStore = emptyReplicas(context);
    const holders = ['n1', 'n2', 'n3'];
    this.reads = new StateReads(context, replicaStore, { agent: 'a', epoch, holders, quorum: majorityOf });
  }

  /** Begins a read of a step; returns the number of the request by which n2 confirms the epoch. */
  begin(sequence: number): number {
    const shown = (read: { sequence: number } | undefined): void => void this.shown.push(read?.sequence);
    this.reads.begin(sequence, this.#state, shown, (node, body) => this.reads.onConfirmed(node, body));
    this.#out.runCompletions();
    for (const effect of this.#out.take()) {
      if (effect.type === 'send' && effect.to === 'n2' && effect.message.type === 'confirm') {
        return effect.message.body.round;
      }
    }
    throw new Error('n2 is not asked');
  }

  confirmed(node: NodeId, round: number, standing = true): void {
    this.reads.onConfirmed(node, { agent: 'a', epoch, round, standing, sealedEpoch: standing ? epoch : epoch + 1 });
  }
}

test('a read shows a step only when a majority of the replicas has it', () => {
  const scene = new Scene();
  scene.confirmed('n2', scene.begin(8));
  scene.reads.answer(7);
  expect(scene.shown).toEqual([]);
  scene.reads.answer(8);
  expect(scene.shown).toEqual([8]);
});

test('a read is answered only after a majority has confirmed the epoch since the read began', () => {
  const scene = new Scene();
  const before = scene.begin(7);
  const round = scene.begin(7);
  scene.confirmed('n2', before);
  scene.reads.answer(7);
  expect(scene.shown).toEqual([7]);
  // The other read began after that confirmation.
  scene.confirmed('n3', before);
  scene.reads.answer(7);
  expect(scene.shown).toEqual([7]);
  scene.confirmed('n3', round, false);
  scene.reads.answer(7);
  expect(scene.shown).toEqual([7]);
  scene.confirmed('n2', round);
  scene.reads.answer(7);
  expect(scene.shown).toEqual([7, 7]);
});

test('readers are told when the epoch ends, so that they ask the next host at once', () => {
  const scene = new Scene();
  scene.begin(7);
  scene.reads.end();
  expect(scene.shown).toEqual([undefined]);
});
