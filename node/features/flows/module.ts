import { clusterEvent, reportedEvent } from '../../kernel/model/event-codes.ts';
import type { Module } from '../../kernel/module.ts';
import { flowErrors } from './model/errors.ts';

const declared = {
  name: 'flows',
  title: 'Flows',
  errors: flowErrors,
  events: {
    approvalAsked: reportedEvent('info', 'a run waits for a person: see `conclave approvals`'),
    approvalGiven: clusterEvent('info', 'a person approved what a run asked'),
    approvalRefused: clusterEvent('info', 'a person rejected what a run asked'),
    runCancelled: clusterEvent('info', 'an operator cancelled a run'),
    runRetried: clusterEvent('info', 'an operator let a run go on that had failed or was cancelled'),
  },
};

/** Durable flows. They have no slice: a journal is the state of an agent, and every change of a run is a task. */
export const flows: Module<typeof declared> = {
  ...declared,
  nodeCode: {
    windsDown: true,
    reportsWork: true,
    refersToBlobs: true,
    whyPinned:
      'it keeps runs of flows, whose code, values and callers stay in this cluster; deploy the flows on the other side',
    whyNotAutonomous: 'agents of flows cannot be autonomous: a branch would do the steps of their runs a second time',
  },
  start: () => ({ handle: {} }),
};
