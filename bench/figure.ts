import type { Scratch } from './scratch.ts';

/** Resources that a figure may use during its measurement. */
export interface Bench {
  /** Copy of the built program from the start of the run, so that a later build does not change the measurement. */
  distDirectory: string;
  dockerfile: string;
  scratch: Scratch;
  signal: AbortSignal;
  /** Writes a line of progress to stderr. */
  say(text: string): void;
}

export interface Measured {
  /** One value per repetition, in the unit of the figure; empty if this machine cannot measure it. */
  values: number[];
  /**
   * Lower bound: the cost of the same work for the operating system, network and disk alone, measured in the same
   * run.
   */
  floor?: number;
  /** Median of another system for the same task, measured in the same run. */
  peer?: number;
  /** Additional fields, printed after those that every figure has. */
  extra?: Record<string, unknown>;
}

/** A figure that `npm run bench` prints. */
export interface Figure {
  name: string;
  unit: 'ms' | 's' | 'KB' | 'MB' | '%' | 'x' | '1/s' | '1/h' | '1/GB' | 'nodes' | 'tasks';
  /** Set for figures where more is better. For times and sizes less is better, and the field is absent. */
  better?: 'higher';
  measure(bench: Bench): Promise<Measured>;
}

/** The result of a figure as it is printed, with the fields of `Measured.extra`. What was not measured is null. */
export interface Line extends Record<string, unknown> {
  figure: string;
  /** The median of `n` repetitions. */
  value: number | null;
  unit: Figure['unit'];
  n: number;
  /** The limit of the worst 1 %: high values, or low ones if higher is better. */
  p99: number | null;
  floor: number | null;
  peer: number | null;
  /** How many times faster than the peer Conclave is. */
  ratio: number | null;
  /** Why the measurement failed. */
  failure?: string;
}
