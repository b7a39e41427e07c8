import type { TaskTimes } from '../../agents/tasks/agent-outputs.ts';

/** Limits for an agent that runs as a process or in a container. */
export interface LineLimits extends TaskTimes {
  startTimeoutMs: number;
  /** Interval at which an idle instance is pinged, and the time limit for its answer. */
  pingIntervalMs: number;
  pingTimeoutMs: number;
  tasksWaitingMax: number;
  /** Bytes of a protocol line, which can hold a state and a result. */
  lineBytesMax: number;
  /** Characters that are kept of each line on the error stream. */
  lineLengthMax: number;
  linesPerSMax: number;
}

export const defaultLineLimits: LineLimits = {
  startTimeoutMs: 15_000,
  taskTimeoutMs: 30_000,
  taskGraceMs: 5_000,
  pingIntervalMs: 5_000,
  pingTimeoutMs: 5_000,
  tasksWaitingMax: 256,
  lineBytesMax: 20 * 1024 * 1024,
  lineLengthMax: 2_000,
  linesPerSMax: 100,
};
