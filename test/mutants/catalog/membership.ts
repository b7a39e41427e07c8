import type { Plan } from '../../../sim/faults/plan.ts';
import { hasStrike, type Mutant, strikesOf } from '../mutant.ts';

const area = 'membership';

const hasThreeVoters = ({ nodes, settings }: Plan): boolean => nodes === 3 || settings?.votersMax === 3;

/** Defects in the founding of a cluster, in membership and in failure detection. */
export const membership: readonly Mutant[] = [
  {
    name: 'leases-outlive-leadership',
    area,
    what: 'A node that leads again judges leases by the heartbeats of its earlier term, and grants no full lease.',
    file: 'node/features/registrants/module.ts',
    edits: [
      { from: 'readonly #leases = new Map<string, Lease>();', to: 'readonly #leases: Map<string, Lease>;' },
      { from: '#passMs = Number.NEGATIVE_INFINITY;', to: '#passMs = Number.POSITIVE_INFINITY;' },
      {
        from: 'this.#log = log;',
        to: 'this.#log = log;\n    this.#leases = (log as { leases?: Map<string, Lease> }).leases ??= new Map();',
      },
    ],
    // A node has to lead twice within a run, which is likely only among three voters.
    needs: (plan) =>
      plan.registrants !== undefined && hasThreeVoters(plan) && hasStrike(plan, 'lead', 'outgrow', 'partition'),
    foundAfter: 58,
  },
  {
    name: 'dead-node-not-readmitted',
    area,
    what: 'A node that was declared dead while it was cut off is not admitted again before it restarts.',
    file: 'node/kernel/membership/membership.ts',
    edits: [
      {
        from: 'if (state.sessionOf(node, start) !== undefined) return undefined;',
        to: 'if ((state.members.get(node)?.boot ?? 0) >= boot) return undefined;',
      },
    ],
    foundAfter: 3,
  },
  {
    name: 'removed-node-still-heard',
    area,
    what: 'A node closes its connections to a removed node, and handles what arrives on them until then.',
    file: 'node/kernel/membership/removed-nodes.ts',
    edits: [{ from: 'if (this.has(from)) return undefined;', to: '' }],
    // A stolen node goes on sending after its removal. An operator who aims at the majority is mostly refused.
    needs: ({ admissions }) => admissions?.areStolen === true && !admissions.aimsAtMajority,
    foundAfter: 56,
  },
  {
    name: 'removal-keeps-the-network-key',
    area,
    what: 'A removal refuses the id of a node and leaves it the network key, with which it can return under another id.',
    file: 'node/features/access/removals.ts',
    edits: [{ from: 'requireNetworkKey(state, index, ', to: 'void (index, ' }],
    needs: ({ admissions, isKeyless }) => admissions !== undefined && !admissions.aimsAtMajority && !isKeyless,
    foundAfter: 13,
  },
  {
    name: 'uses-checked-before-the-log',
    area,
    what: 'Only the leader counts the uses of an invitation, before it proposes one: hosts that ask together are all admitted.',
    file: 'node/features/access/invitations.ts',
    edits: [{ from: 'const error = whyNotRedeem(invitations, state, command, atMs);', to: 'const error = undefined;' }],
    // The second host has to ask before the entry of the first commits, and slow disks leave time for that.
    needs: ({ admissions, disk }) => admissions?.everyMsMax === 400 && (disk.syncMsMax ?? 0) >= 10,
    foundAfter: 66,
  },
  {
    name: 'join-addresses-redialled',
    area,
    what: 'A node that is no member yet dials every join address every 0.7 s, also those of connected nodes. On a busy machine the handshakes take all the processor time.',
    file: 'node/kernel/membership/peers.ts',
    edits: [
      {
        from: 'if (nowMs - this.#joinDialledMs < (hasFew ? fewPauseMs : this.#searchIntervalMs())) return;',
        to: 'if (nowMs - this.#joinDialledMs < settings.rejoinIntervalMs) return;',
      },
      {
        from: `.filter(({ address, dialledMs }) => nowMs - dialledMs >= settings.rejoinIntervalMs && !reached.has(address))
      .slice(0, hasFew && !waits ? joinDialsMax : 1)
      .filter(() => this.#mayDial());`,
        to: '.slice();',
      },
    ],
    needs: ({ processor }) => processor !== undefined,
    foundAfter: 78,
  },
  {
    name: 'voter-removed-without-a-majority',
    area,
    what: 'A dead voter is removed even if the responding voters are no majority of the rest.',
    file: 'node/kernel/membership/voter-changes.ts',
    edits: [
      {
        from: 'return answering >= majorityOf(remaining.length);',
        to: 'return answering > 0;',
      },
    ],
    // One of three voters is away. Further nodes have replicas, or the removal would be refused for an agent's sake.
    needs: (plan) => plan.admissions?.aimsAtMajority === true && plan.nodes >= 5 && hasThreeVoters(plan),
    foundAfter: 116,
  },
  {
    name: 'older-disk-accepted',
    area,
    what: 'A node continues with an older copy of its disk, and the others accept it: a restored snapshot undoes votes and entries.',
    file: 'node/kernel/membership/known-disks.ts',
    edits: [
      { from: 'hello.firstFound) < known.batch', to: 'hello.firstFound) < 0' },
      { from: 'known.batch > batch && ', to: 'known.batch < 0 && ' },
    ],
    // The copy is put back only if a majority can tell, and amid many faults few nodes can.
    needs: (plan) =>
      strikesOf(plan, 'olderCopy').some(({ atMs }) => atMs < plan.faultsMs / 2) && plan.strikes.length <= 20,
    foundAfter: 110,
  },
  {
    name: 'log-version-follows-the-leader',
    area,
    what: 'The log gets a version as soon as the leader knows it, so the first upgraded node that leads shuts out all others.',
    file: 'node/kernel/membership/cluster-version.ts',
    edits: [
      { from: 'Math.min(version, profile.logVersion ?? logVersion)', to: 'Math.max(version, profile.logVersion ?? 0)' },
    ],
    needs: ({ upgrades }) => upgrades !== undefined,
    foundAfter: 4,
  },
  {
    name: 'pledge-forgotten-at-restart',
    area,
    what: 'A restarted node takes up only a pledge to itself, so it can count for two founders.',
    file: 'node/kernel/membership/founding.ts',
    edits: [
      {
        from: 'this.#expect = expect;\n    this.#pledge = pledge;',
        to: "this.#expect = expect;\n    this.#pledge = pledge === context.self ? pledge : '';",
      },
    ],
    needs: (plan) => plan.faultsFromStart && hasStrike(plan, 'restartedPledger'),
    foundAfter: 3,
  },
  {
    name: 'network-key-admits',
    area,
    what: 'The leader admits a node that has only the network key.',
    file: 'node/kernel/membership/credentials.ts',
    edits: [{ from: 'return denials.noKey;', to: 'return proven;' }],
    needs: ({ admissions, isKeyless }) => Boolean(admissions?.intruders) && !isKeyless,
    foundAfter: 4,
  },
];
