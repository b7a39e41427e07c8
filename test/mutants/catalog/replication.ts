import { hasStrike, type Mutant, strikesOf } from '../mutant.ts';

const area = 'replication';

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
    what: 'Checkpoints are compared by sequence before epoch, so unacknowledged steps of an old host win over acknowledged ones of a new host.',
    file: 'node/agents/replication/state-recovery.ts',
    edits: [
      {
        from: 'if (step.epoch !== best.epoch) return step.epoch > best.epoch ? step : best;',
        to: 'if (step.sequence !== best.sequence) return step.sequence > best.sequence ? step : best;',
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
    edits: [
      { from: 'if (epoch < sealedEpoch) {', to: 'if (epoch < sealedEpoch && sequence < 0) {' },
      // The node's assertion would end the run before a checker sees the defect.
      { from: 'epoch < replica.sealedEpoch || ', to: '' },
    ],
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
      { from: '{ sequence }: StoredReplica,', to: 'held: StoredReplica,' },
      {
        from: 'answer({ ...reply, sequence, accepted: true })',
        to: 'answer({ ...reply, sequence: held.sequence, accepted: true })',
      },
    ],
    foundAfter: 34,
  },
  {
    name: 'diverged-results-stay-on-disk',
    area,
    what: "A full copy does not rewrite a result whose sequence is on disk, so a restarted replica has a deposed host's task ids.",
    file: 'node/agents/replication/stored-state.ts',
    edits: [{ from: 'before === undefined || !isSame(before, result)', to: 'before === undefined' }],
    foundAfter: 10,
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
    name: 'lagging-holder-deletes-newer-replica',
    area,
    what: 'A new replica whose log lags deletes its state of an epoch that it does not know yet.',
    file: 'node/agents/hosting/replica-reports.ts',
    edits: [{ from: ' || kept.epoch > active.epoch) return false;', to: ') return false;' }],
    // The log has to lag for longer than the pause of `ReplicaCollector`, at a node that had no replica.
    needs: (plan) =>
      plan.nodes > (plan.workload.holders ?? 0) &&
      strikesOf(plan, 'laggingHolder').some(({ lastsMs }) => lastsMs > 1_500),
    foundAfter: 1,
  },
  {
    name: 'move-trusts-prepared-copy',
    area,
    what: 'The target of a move starts from its prepared copy without a seal, so steps that the old host acknowledged since are lost.',
    file: 'node/agents/hosting/instance.ts',
    edits: [
      {
        from: '    if (from !== undefined) this.#startFrom(from);\n',
        to: `    const prepared = this.assignment.planned && before === undefined ? this.#replicaStore.storedStep(this.name) : undefined;
    if (from !== undefined) this.#startFrom(from);
    else if (prepared !== undefined) this.#startFrom(prepared);
`,
      },
    ],
    needs: (plan) => hasStrike(plan, 'staleTarget'),
    foundAfter: 13,
  },
];
