import { hasStrike, type Mutant } from '../mutant.ts';

const area = 'placement';

/** Defects in what the log accepts: hosts, replicas, and the state from which a recovery begins. */
export const placement: readonly Mutant[] = [
  {
    name: 'late-report-activates-a-newer-epoch',
    area,
    what: 'A late report that an epoch is copied activates a newer epoch, whose replicas have nothing yet.',
    file: 'node/agents/registry/agent-apply.ts',
    edits: [
      {
        from: "if (agent?.placement?.epoch !== epoch) return refuse('the agent was placed again in the meantime');",
        to: "if (agent?.placement === undefined) return refuse('the agent was placed again in the meantime');",
      },
    ],
    needs: (plan) => hasStrike(plan, 'overtakenActivation'),
    foundAfter: 74,
  },
  {
    name: 'host-calls-a-closed-registrant',
    area,
    what: 'A host keeps calling a registrant that has deregistered or lost its lease, until its agent is placed again.',
    file: 'node/agents/hosting/hosting.ts',
    edits: [{ from: 'placement.lost === undefined ? placement.epoch : undefined', to: 'placement.epoch' }],
    needs: ({ registrants }) => Boolean(registrants?.remoteAgents),
    foundAfter: 43,
  },
];
