import type { Plan } from '../../../sim/faults/plan.ts';
import { hasStrike, type Mutant, strikesOf } from '../mutant.ts';

const area = 'replication';

/** Whether a replica is disturbed while it copies rows that fit neither into one entry nor into one piece. */
const hasLongCopies = (plan: Plan): boolean =>
  hasStrike(plan, 'laggingReplica') &&
  (plan.workload.holders ?? 0) > 2 &&
  plan.settings?.copyPieceBytes === 1_000 &&
  plan.settings.stateChunkBytes === 200;

/** Defects in how replicas store an agent's state and results, and return them. */
export const replication: readonly Mutant[] = [
  {
    name: 'one-seal-too-few',
    area,
    what: 'A recovery seals one replica too few to overlap every majority, so it can miss the last acknowledged step.',
    file: 'node/kernel/model/quorum.ts',
    edits: [{ from: 'n - majorityOf(n) + 1', to: 'Math.max(1, n - majorityOf(n))' }],
    foundAfter: 5,
  },
  {
    name: 'sequence-before-epoch',
    area,
    what: 'Steps are compared by sequence before epoch, so unacknowledged steps of an old host win over acknowledged ones of a new host.',
    file: 'node/agents/replication/state-recovery.ts',
    edits: [
      {
        from: 'const order = compareSteps(kept, best.step);',
        to: 'const order = kept.sequence - (best.step?.sequence ?? 0) || compareSteps(kept, best.step);',
      },
      {
        from: 'compareSteps(kept, best.step) <= 0 || hasSameRows(kept, best.step)',
        to: '(kept?.sequence ?? 0) <= (best.step?.sequence ?? 0)',
      },
    ],
    // The fault takes long, and comes to its end only in a run that focuses on it.
    needs: (plan) => plan.nodes === 3 && strikesOf(plan, 'outrun').some(({ atMs }) => atMs <= 500),
    foundAfter: 77,
  },
  {
    name: 'sealed-holder-accepts-old-epoch',
    area,
    what: 'A sealed replica accepts the state of a lower epoch, so a host that was paused overwrites the steps of its successor.',
    file: 'node/agents/replication/replica-store.ts',
    edits: [{ from: 'if (!isEnded && epoch >= this.refusedBelow(agent, epoch)) return', to: 'if (!isEnded) return' }],
    foundAfter: 1,
  },
  {
    name: 'outdated-fencing-token',
    area,
    what: 'Code that continues with other replicas does not learn its new epoch, and passes on an outdated fencing token.',
    file: 'node/agents/hosting/instance-runner.ts',
    edits: [
      {
        from: "this.#context.out.push({ type: 'renewAgent', agent, from: this.epoch, epoch });\n    this.#runnerEpoch = epoch;",
        to: 'if (agent === String(epoch)) this.#runnerEpoch = epoch;',
      },
    ],
    foundAfter: 1,
  },
  {
    name: 'dirty-read',
    area,
    what: 'A read returns a state that no majority has, which may be lost later: the dirty reads that Jepsen found in many stores.',
    file: 'node/agents/hosting/state-reads.ts',
    edits: [
      {
        from: 'answer.sequence <= durableSequence && confirmed.size >= needed;',
        to: 'answer.sequence <= durableSequence + 1_000 && confirmed.size >= needed;',
      },
    ],
    foundAfter: 1,
  },
  {
    name: 'duplicate-acknowledges-a-later-step',
    area,
    what: 'The reply to a duplicate step names the newest step, whose write is not finished. An earlier defect of Conclave.',
    file: 'node/agents/replication/replica-store.ts',
    edits: [
      {
        from: 'this.confirmSteps(agent, writes, () => answer(body));',
        to: 'const newest = () => (body.sequence === undefined ? {} : { sequence: replica.tip?.sequence ?? 0 });\n    this.confirmSteps(agent, writes, () => answer({ ...body, ...newest() }));',
      },
    ],
    // The next step has to arrive while the reply to the duplicate waits for the disk.
    needs: ({ network, disk }) => network.strayChance === 0.05 && (disk.syncMsMax ?? 0) >= 10,
    foundAfter: 34,
  },
  {
    name: 'uncommitted-tail-folded',
    area,
    what: 'A replica takes all entries that it gets as committed, and folds steps that a recovery may abandon.',
    file: 'node/agents/replication/replica-store.ts',
    edits: [
      {
        from: 'replica.commit(last && compareSteps(last, committed) < 0 ? last : committed);',
        to: 'replica.commit(last ?? committed);',
      },
    ],
    checker: 'anytime-folded-committed',
    needs: ({ settings }) => settings?.foldBytes === 1 || settings?.foldAfterMs === 50,
    foundAfter: 3,
  },
  {
    name: 'copy-skips-folded-steps',
    area,
    what: 'A piece of a copy lacks the steps that its source has folded since the last piece, so the rows before it are outdated.',
    file: 'node/agents/replication/row-copy.ts',
    edits: [{ from: '  for (const entry of entries ?? []) writes.append(entry.writes);\n', to: '' }],
    checker: 'anytime-same-rows',
    needs: (plan) => hasLongCopies(plan) && plan.settings?.foldBytes === 1,
    foundAfter: 210,
  },
  {
    name: 'incomplete-replica-counts',
    area,
    what: 'A replica that is being copied or repaired answers a seal with what it has now, and not with what it once confirmed.',
    file: 'node/agents/replication/replica-store.ts',
    edits: [
      { from: 'const { kept, tip } = replica;', to: 'const { tip, tip: kept } = replica;' },
      { from: '    if (!replica.isComplete) sealed.isIncomplete = true;\n', to: '' },
    ],
    checker: 'anytime-incomplete-uncounted',
    needs: (plan) => hasStrike(plan, 'atCopy', 'damagedPage', 'lostRows'),
    foundAfter: 14,
  },
  {
    name: 'interrupted-copy-believed',
    area,
    what: 'After a crash during a copy, a replica takes its partly overwritten table for the rows that it had before.',
    file: 'node/agents/replication/replica.ts',
    edits: [
      {
        from: '    if (head.start === undefined || this.#isIncomplete) return;\n',
        to: '    const [log, position] = [this.#log, head.promised];\n    if (head.start === undefined && this.#isIncomplete && position !== undefined)\n      queue.write([{ table: this.agent, batches: [], position }], () => {\n        if (this.#log === log) context.out.persist(this.#reset(position));\n      });\n    if (head.start === undefined || this.#isIncomplete) return;\n',
      },
    ],
    checker: 'anytime-same-rows',
    needs: hasLongCopies,
    foundAfter: 427,
  },
  {
    name: 'epoch-active-after-local-copy',
    area,
    what: 'An epoch becomes active when only its host has the state, so the next recovery may miss acknowledged steps.',
    file: 'node/agents/hosting/instance.ts',
    edits: [
      {
        from: "if (this.#phase !== 'copying' || this.durableSequence() < this.sequence) return;",
        to: "if (this.#phase !== 'copying' || this.replication.ackedBy(this.#context.self) < this.sequence) return;",
      },
    ],
    foundAfter: 1,
  },
  {
    name: 'move-trusts-prepared-copy',
    area,
    what: 'The target of a move starts from its prepared copy without a seal, so steps that the old host acknowledged since are lost.',
    file: 'node/agents/hosting/instance.ts',
    edits: [
      {
        from: '    if (isSeeded) this.#startFrom(',
        to: '    const isPrepared = this.assignment.planned && !this.#hasState && this.#replicaStore.get(this.name)?.tip;\n    if (isSeeded || isPrepared) this.#startFrom(',
      },
    ],
    needs: (plan) => hasStrike(plan, 'staleTarget'),
    foundAfter: 13,
  },
];
