import type { StepName } from '../../../agents/model/branch.ts';
import type { RestoredAgent, RestoredCode } from '../../../agents/model/restored-agent.ts';

export const moveLimits = {
  /** Moves that have not ended, and ended ones that are remembered. */
  openMax: 256,
  endedMax: 64,
  /** Moves that get past the question at a time; the agents of the others keep running meanwhile. */
  sealedMax: 4,
  /** Bytes of a checkpoint in one call. */
  pieceBytes: 512 * 1024,
} as const;

/**
 * `asking`: the agent runs while the site is asked. `sealing`: the source stops it. `copying`: the target gets a sealed
 * copy. `switching`: the move is committed, and the site is told. `aborting`: it is aborted, and the site is told.
 * `unknown`: the site did not confirm a committed move, so home keeps its sealed copy.
 */
export const movePhases = [
  'asking',
  'sealing',
  'copying',
  'switching',
  'aborting',
  'done',
  'failed',
  'unknown',
] as const;
export type MovePhase = (typeof movePhases)[number];

/** The sealed source of a move. */
export interface MoveSource {
  step: StepName;
  /** The number that the source has for the version of the agent's code, and the number that home has for it. */
  version: number;
  homeVersion: number;
}

/** A move of an agent between home and a site, as home's log has it (ADR 70). */
export interface SiteMove {
  /** Index of home's log at which the move began. */
  readonly id: number;
  readonly agent: string;
  readonly site: string;
  readonly siteId: string;
  /** `out`: from home to the site. */
  readonly direction: 'out' | 'in';
  readonly phase: MovePhase;
  /** Wall clock of home's leader when the move began, ms since 1970. */
  readonly sinceMs: number;
  /** Known from `copying` on. */
  readonly source: MoveSource | undefined;
  /** Why the move was aborted, or its end is unknown. */
  readonly reason: string | undefined;
}

export type SiteMoveView = Omit<SiteMove, 'agent' | 'siteId' | 'source'>;

declare module '../../../kernel/interface/operation.ts' {
  interface AgentView {
    /** Present for an agent at a site, of which home knows only the last account. */
    site?: { name: string; cutSinceMs: number | undefined };
    /** The latest move between home and a site, as home knows it. */
    siteMove?: SiteMoveView | undefined;
    /** Present while this copy is sealed. `isOrphaned`: its move can no longer end, so an operator has to decide. */
    sealed?: { isOrphaned: boolean } | undefined;
  }
}

/** Whether the move is before its point of no return. */
export const isUndecided = ({ phase }: Pick<SiteMove, 'phase'>): boolean =>
  phase === 'asking' || phase === 'sealing' || phase === 'copying';

export const hasEnded = ({ phase }: Pick<SiteMove, 'phase'>): boolean =>
  phase === 'done' || phase === 'failed' || phase === 'unknown';

/** A name that home has given to an agent at a site. */
export interface NamedAgent {
  readonly id: string;
  readonly type: string;
  /** Of an agent that moved there: what home needs to take it back. A site is not trusted with that. */
  readonly moved?: { readonly agent: RestoredAgent; readonly version: number };
}

export type MoveCommand =
  /** Without `site`, the agent moves home. */
  | { kind: 'siteMoveBegin'; agent: string; site: string | undefined }
  | { kind: 'siteMoveSeal'; move: number }
  | { kind: 'siteMoveCopy'; move: number; source: MoveSource }
  | { kind: 'siteMoveCommit'; move: number }
  | { kind: 'siteMoveAbort'; move: number; reason: string }
  /** `doubt`: why it is not known that the site has done its part. */
  | { kind: 'siteMoveEnd'; move: number; doubt: string | undefined }
  /** An operator's decision about a sealed copy whose move can no longer end. */
  | { kind: 'agentUnseal'; agent: string };

/** An agent that is to move to a site. */
export interface Mover {
  agent: RestoredAgent;
  code: RestoredCode;
}

/** A site's part in a move. */
export type MoveOrder =
  | { kind: 'moveSeal'; name: string; move: number }
  /** Creates a sealed copy that waits for its checkpoint. */
  | ({ kind: 'moveArrive'; move: number } & Mover)
  /** `runs`: the site's copy is unsealed; otherwise it is deleted. */
  | { kind: 'moveEnd'; name: string; move: number; runs: boolean };
