/** An agent that fails repeatedly. This is part of the agent's record until a start has held. */
export interface CrashLoop {
  /** Log index of the decision that first reported the crash loop. */
  readonly since: number;
  /** Wall clock of the leader at that decision, ms since 1970; for people only. */
  readonly sinceMs: number;
  /** Failures in a row, on all hosts. */
  readonly failures: number;
  /** Those of the failures that came before the placement of `epoch`. */
  readonly earlier: number;
  readonly epoch: number;
  /** Placements in a row that failed before that of `epoch`. */
  readonly placements: number;
  /** Reason of the last failure. */
  readonly reason: string;
  /** Time of the next or latest restart: wall clock of the leader, ms since 1970. */
  readonly nextMs: number;
}

/** Log commands about crash loops. `epoch`: the epoch of the placement that they refer to. */
export type CrashLoopCommand =
  | {
      kind: 'agentCrashLooping';
      agent: string;
      epoch: number;
      failures: number;
      earlier: number;
      placements: number;
      reason: string;
      retryInMs: number;
    }
  | { kind: 'agentHealed'; agent: string; epoch: number };
