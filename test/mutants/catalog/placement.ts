import type { Mutant } from '../mutant.ts';

const area = 'placement';

/** Defects in what the log accepts: hosts, holders, and the state from which a recovery begins. */
export const placement: readonly Mutant[] = [
  {
    name: 'placed-agents-reserve-nothing',
    area,
    what: 'Placed agents reserve nothing, so a node gets more agents than its limit.',
    file: 'node/core/state-machine/reservations.ts',
    edits: [{ from: 'const first = placement?.host ?? seat;', to: 'const first = seat;' }],
    foundAfter: 2,
  },
  {
    name: 'inactive-epoch-recovered',
    area,
    what: 'A recovery reads from the previous placement, even if its holders never got the state: a reconfiguration without a chain of custody.',
    file: 'node/core/state-machine/apply.ts',
    edits: [
      {
        from: 'state.changeAgent(agent, { placement, ...needs,',
        to: 'state.changeAgent(agent, { placement, active: agent.active && agent.placement, ...needs,',
      },
    ],
    foundAfter: 7,
  },
  {
    name: 'late-report-activates-a-newer-epoch',
    area,
    what: 'A late report that an epoch is copied activates a newer epoch, whose holders have nothing yet.',
    file: 'node/core/state-machine/apply.ts',
    edits: [
      {
        from: "if (agent?.placement?.epoch !== epoch) return refuse('the agent was placed again in the meantime');",
        to: "if (agent?.placement === undefined) return refuse('the agent was placed again in the meantime');",
      },
    ],
    foundAfter: 32,
  },
  {
    name: 'deploy-takes-effect-twice',
    area,
    what: 'A deployment that is repeated under the same request id takes effect twice.',
    file: 'node/core/state-machine/apply.ts',
    edits: [
      {
        from: 'if (before !== undefined) return accepted(',
        to: 'if (before !== undefined && before.agents.length === 0) return accepted(',
      },
    ],
    foundAfter: 4,
  },
  {
    name: 'host-calls-a-closed-registrant',
    area,
    what: 'A host keeps calling a registrant that has deregistered or lost its lease, until its agent is placed again.',
    file: 'node/core/hosting/hosting.ts',
    edits: [{ from: 'placement.lost === undefined ? placement.epoch : undefined', to: 'placement.epoch' }],
    foundAfter: 10,
  },
  {
    name: 'placed-in-an-inactive-registrant',
    area,
    what: 'The log takes a placement without looking at its registrant, which may have ended since the leader chose it.',
    file: 'node/core/state-machine/apply.ts',
    edits: [{ from: 'return whyNotRegistrant(state, agent, wanted.remote, command);', to: 'return undefined;' }],
    foundAfter: 3,
  },
];
