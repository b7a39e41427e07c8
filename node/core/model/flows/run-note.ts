/** What a user may do to a run that the audit trail and the events record. */
export const runNoteEvents = ['approvalGiven', 'approvalRefused', 'runCancelled', 'runRetried'] as const;

/** Tells the log of a change that the journal of a flow agent has. The log decides nothing about it. */
export interface RunNote {
  event: (typeof runNoteEvents)[number];
  /** Names the change. A note is ignored while the audit trail has one with the same event and key. */
  key: string;
  text: string;
  details: { agent: string; type: string; flow: string; run: string; by: string; approval?: string };
}

export type RunNoteCommand = { kind: 'runNote'; note: RunNote };
