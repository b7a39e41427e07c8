import { hasStrike, type Mutant, strikesOf } from '../mutant.ts';

const area = 'reconciliation';

/** Defects in the control loops: placing anew, stopping, deleting. */
export const reconciliation: readonly Mutant[] = [
  {
    name: 'deletion-does-not-seal',
    area,
    what: 'A deletion is answered before enough replicas are sealed, so a host that missed it keeps acknowledging tasks.',
    file: 'node/agents/controllers/deletion-guard.ts',
    edits: [
      {
        from: 'if (holders.length > 0 && sealed.length < recoveryQuorumOf(holders.length)) return;',
        to: 'if (holders.length > 0 && sealed.length < 0) return;',
      },
    ],
    foundAfter: 3,
  },
  {
    name: 'no-delay-after-an-accepted-loss',
    area,
    what: 'After an accepted loss, the agent is placed at once, while its old host, which hears nothing, still answers.',
    file: 'node/agents/controllers/work-queue.ts',
    edits: [
      { from: 'return !isWaiting(agent) || this.#leftMs(agent) === 0;', to: 'return agent.active !== undefined;' },
    ],
    // The old host has to outlast the leader's wait, and other faults would end it or the operator's majority.
    needs: (plan) => hasStrike(plan, 'slowClock') && !plan.faultsFromStart && plan.strikes.length <= 20,
    foundAfter: 68,
  },
  {
    name: 'rollback-without-state-conversion',
    area,
    what: 'An older version starts from the state of a newer one without a conversion.',
    file: 'node/agents/model/rollout.ts',
    edits: [{ from: 'if (from === to) return undefined;', to: 'if (from >= to) return undefined;' }],
    // A rollout has to get far and then go back, which takes most of a run.
    needs: (plan) =>
      strikesOf(plan, 'upgrade').some(({ atMs, variant }) => variant === undefined && atMs < plan.faultsMs / 2),
    foundAfter: 2,
  },
];
