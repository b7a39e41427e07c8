import { Type } from 'typebox';
import { PerTerm } from '../../kernel/controller.ts';
import { clusterEvent, reportedEvent } from '../../kernel/model/event-codes.ts';
import type { Module } from '../../kernel/module.ts';
import { defineOperation } from '../../kernel/operation.ts';
import { optional, text } from '../../kernel/schema.ts';
import { accepted, unreported } from '../../kernel/state/applied.ts';
import { trailOf } from '../observability/audit-trail.ts';
import { flowErrors } from './model/errors.ts';
import { Retirement } from './retirement.ts';

/** Tells the log what a user has done to a run, for the audit trail and the events. The journal has the change already. */
const RunNote = Type.Object({
  event: Type.Enum(['approvalGiven', 'approvalRefused', 'runCancelled', 'runRetried', 'runDeleted']),
  /** Names the change. A note is ignored while the audit trail has one with the same event and key. */
  key: text(),
  text: text(),
  details: Type.Object({
    agent: text(),
    type: text(),
    flow: text(),
    run: text(),
    by: text(),
    approval: optional(text()),
  }),
});
export type RunNote = Type.Static<typeof RunNote>;

const noteLengthMax = 4_096;

const declared = {
  name: 'flows',
  title: 'Flows',
  errors: flowErrors,
  events: {
    approvalAsked: reportedEvent('info', 'a run waits for a person: see `conclave approvals`'),
    approvalGiven: clusterEvent('info', 'a person approved what a run asked'),
    approvalRefused: clusterEvent('info', 'a person rejected what a run asked'),
    runCancelled: clusterEvent('info', 'an operator cancelled a run'),
    runRetried: clusterEvent('info', 'an operator resumed a failed or cancelled run'),
    scheduleDelayed: reportedEvent('warn', 'a scheduled run is not started while a disk is near its end'),
    runDeleted: clusterEvent('info', 'an operator deleted a finished run'),
  },
  operations: {
    noteRun: defineOperation({
      kind: 'command',
      isNotice: true,
      input: { note: RunNote },
      rule: ({ note }) => (JSON.stringify(note).length <= noteLengthMax ? undefined : 'note'),
      output: Type.Object({ key: text() }),
    }),
  },
};

/** Durable flows. They have no slice: a journal is the rows of an agent, and every change of a run is a task. */
export const flows: Module<typeof declared, { kind: 'runNote'; note: RunNote }> = {
  ...declared,
  nodeCode: {
    windsDown: true,
    reportsWork: true,
    retires: true,
    refersToBlobs: true,
    whyPinned:
      'it keeps runs of flows, whose code, values and callers stay in this cluster; deploy the flows on the other side',
    whyNotAutonomous: 'agents of flows cannot be autonomous: a branch would do the steps of their runs a second time',
  },
  apply: {
    runNote: (state, { note: { event, key, text, details } }) =>
      trailOf(state).has(event, key) ? unreported : { ...accepted(event, text, details), key },
  },
  start: (kernel) => ({
    lead: new PerTerm(() => new Retirement(kernel)),
    handle: { noteRun: ({ note }, { propose }) => propose({ kind: 'runNote', note }, () => ({ key: note.key })) },
  }),
};
