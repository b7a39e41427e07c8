import type { Amounts, Candidate } from '../candidate.ts';
import { Usage } from '../usage.ts';

/** The properties of a node that do not depend on the agents placed there. */
export type NodeProfile = Omit<Candidate, 'holdsState' | 'agents' | 'used' | 'portsUsed' | 'byType' | 'agentIds'>;

/** The optional fields of a profile: a new profile may lack what the last one had. */
const unset = {
  machine: undefined,
  measured: undefined,
  degraded: undefined,
  silent: undefined,
  engineDown: undefined,
  labels: undefined,
  taints: undefined,
  dedicated: undefined,
  capacity: undefined,
};

/** A node with its current reservations, in the form that strategies read. */
export class Slot extends Usage implements Candidate {
  node = '';
  name = '';
  site = '';
  machine: string | undefined;
  capabilities: readonly string[] = [];
  draining = false;
  agentsMax = 0;
  cpu = 0;
  /** This depends on the agent, so it is only set while that agent is being placed. */
  holdsState = false;
  measured: Candidate['measured'];
  degraded: boolean | undefined;
  silent: boolean | undefined;
  engineDown: boolean | undefined;
  labels: Candidate['labels'];
  taints: Candidate['taints'];
  dedicated: Candidate['dedicated'];
  capacity: Amounts | undefined;

  /** Position in the order of node ids. */
  rank = 0;
  /** Numbers of the last change and of the last change of the profile. */
  changedAt = 0;
  profiledAt = 0;
  /** The nodes that were changed before and after this one. */
  older: Slot | undefined;
  newer: Slot | undefined;

  constructor(profile: NodeProfile) {
    super();
    this.become(profile);
  }

  become(profile: NodeProfile): void {
    Object.assign(this, unset, profile);
  }
}
