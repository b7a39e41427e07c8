const kib = 1024;
const mib = 1024 * kib;

/** The limits of flows. `docs/reference/guarantees.md` states those that users meet. */
export const flowLimits = {
  /** A value whose JSON, written as a JSON string, is longer than this is kept in a row of its own. */
  inlineBytesMax: 64 * kib,
  /** An input, a result, or the code of a type. */
  valueBytesMax: 16 * mib,
  flowsOfTypeMax: 64,
  nameLengthMax: 200,
  /** Questions, comments and the messages of errors are cut to this length. */
  textLengthMax: 2_000,
  pieceLengthMax: 8 * kib,
  operationsMax: 10_000,
  /** Events that were sent to a run, which has not asked for them yet. */
  signalsMax: 256,
  runBytesMax: 8 * mib,
  /** The records of the runs that an agent has in memory, unless those that execute have more. */
  cacheBytesMax: 16 * mib,
  /** How long a finished run stays: by default, and the least that a flow may ask for. */
  keepMsDefault: 30 * 86_400_000,
  keepMsMin: 60_000,
  labelsMax: 32,
  labelLengthMax: 256,
  /** Of the JSON of an input in a list. */
  previewLengthMax: 200,
  /** From the moment at which a function gets `Cancelled`. */
  cleanupMs: 600_000,
  parallelDefault: 100,
  parallelMax: 10_000,
  /** A run that was in this many crashed executors in a row gets one of its own; after the second number it fails. */
  crashesBeforeAlone: 2,
  crashesMax: 5,
  /** Runs, approvals or steps in one answer. */
  listedMax: 1_000,
  pageBytesMax: 1 * mib,
  queryWaitMsMax: 25_000,
} as const;
