/** The first byte of a row's key says what the row is. This is a stored format. */
export const spaces = {
  /** Results of a branch that is being merged: see `StagedResults`. */
  staged: 'a',
  /** What a merge needs to know: see `branch-rows.ts`. */
  branch: 'b',
  /** Changes of a large state since its parts were written. */
  stateChange: 'c',
  /** Dead letters by task id. */
  deadLetter: 'd',
  /** One row: the agent's clock, and how far its results are forgotten. */
  retention: 'h',
  /** Results by an id that a caller chose. */
  chosenId: 'i',
  /** Results by an id that carries its time. */
  timedId: 'j',
  /** Results of the agent's own tasks: timers and replies. */
  ownId: 'k',
  /** One row: the numbers of a large state's parts, in order. */
  stateParts: 'l',
  /** Results of messages, by sender and the sender's step. */
  message: 'm',
  /** For each sender, the step below which its messages have settled. */
  sender: 'n',
  /** Outgoing messages, timers and awaited answers: see `MailTable`. */
  mailbox: 'o',
  statePart: 'p',
  /** One row: a small state. */
  state: 's',
  /** The rows of the agent's code. */
  own: 'u',
  /** One row: the version of the code that wrote the state, unless it is the first. */
  version: 'v',
} as const;
