import type { Strike } from '../../faults/catalog.ts';
import type { Needs } from '../../world/needs.ts';

/** A fault between home and its sites; `kind` is one of `sitesFaults`. */
export type SitesStrike = Omit<Strike, 'kind'> & { kind: string };

/** How a WAN can stay broken: cut in one direction or both, refusing connections, or cut again and again. */
export const wanBreaks = ['both', 'up', 'down', 'refused', 'flapping'] as const;

export interface WanBreak {
  /** Index of the site. */
  site: number;
  how: (typeof wanBreaks)[number];
}

/** The sites of a run. Its times are the means between two requests of a kind, ms. */
export interface RemoteSites {
  /** Number of nodes of each site. */
  nodes: number[];
  intentEveryMs: number;
  allowanceEveryMs: number;
  moveEveryMs: number;
  taskEveryMs: number;
  strikes: SitesStrike[];
  /** Whether at first only a bare majority of each cluster heals; everything heals at once when omitted. */
  leavesMinority?: true;
  /** Whether the nodes have a built-in type, which home orders without code. */
  hasBuiltinType?: true;
  /** Whether the agents that move are of that type, whose code all nodes then share; only with `hasBuiltinType`. */
  movesBuiltinType?: true;
  /** Whether home orders agents of all runtimes and with resources, and the owners change what they allow of these. */
  variesRuntimes?: true;
  /** Mean time between two upgrades of the type of the agents that move, ms; none when omitted. */
  upgradeEveryMs?: number;
  /** Whether home and a site have agents of one name that come and go, and the site restores its one from backups. */
  hasNamesakes?: true;
  /** One cluster whose nodes take few agents. Home has the index 0. */
  tight?: { cluster: number; agentsMax: number };
  /** The index of the one cluster whose limits the plan's fillers fill; home when omitted. */
  filled?: number;
  /** What the agents that move require of a node; nothing when omitted. */
  roamerNeeds?: Needs;
  /** A WAN that stays broken as long as the minorities do; only with `leavesMinority`. */
  brokenLine?: WanBreak;
  /** Whether a link between two followers of each recovered cluster is broken. */
  breaksLinks?: true;
  /** Probability that a task makes its agent send a message or set a timer; without it, none does. */
  messageChance?: number;
  /** Probability that such a message names its receiver as `<site>:<agent>`; without it, none does. */
  siteNameChance?: number;
  /** Probability that such a message crashes its receiver until it is dead-lettered; without it, none does. */
  messagePoisonChance?: number;
  /** Probability that a client tries to cancel its task; without it, none does. */
  cancelChance?: number;
  /** Probability that a client abandons a task whose refusal says that nothing was changed; without it, none does. */
  abandonChance?: number;
  /** Probability that home is also asked for a history, an output or a mailbox at a site; without it, it never is. */
  inspectChance?: number;
  /** Probability that a client of home sends several tasks with one key at once; without it, none does. */
  keyChance?: number;
  /** Bandwidth of a WAN, kB/s, while a last burst of large tasks crosses it after the faults; none when omitted. */
  burstBytesPerMs?: number;
  /** A cluster that is lost for good after the run, and whose place a restored one takes. */
  takeOver?: TakeOverSettings;
}

/** The loss of home or of a site, and its restore with `--take-over`. */
export interface TakeOverSettings {
  lost: 'home' | 'site';
  /** Number of nodes of the new cluster. */
  nodes: number;
  /** Time for which the old cluster goes on after its backup, ms. */
  goesOnMs: number;
  /** Whether a minority of the new cluster fails during the restore, and stays broken until the links are back. */
  losesMinority?: true;
  /** Whether the cluster loses only its majority, and is recovered from a survivor in place of a restore, if it can be. */
  isRecovered?: true;
}

declare module '../../faults/plan.ts' {
  interface Plan {
    /** Other clusters, which join this one as its sites; none when omitted. */
    remoteSites?: RemoteSites;
  }
  interface Wishes {
    /** Whether a run with sites must end with a take-over. */
    takeOver?: boolean;
  }
}

/** Whether a cluster may have no place for an agent that moves or is ordered. */
export const isScarce = (sites: RemoteSites | undefined): boolean => (sites?.tight ?? sites?.roamerNeeds) !== undefined;
