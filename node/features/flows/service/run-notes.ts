import type { RunNote } from '../../../core/model/flows/run-note.ts';
import type { RunSummary } from '../model/views.ts';

const detailsOf = ({ agent, type, flow, id: run }: RunSummary, by: string) => ({ agent, type, flow, run, by });
const nameOf = ({ id, flow }: RunSummary): string => `the run ${id} of ${flow}`;
/** An id may be used again after its run is forgotten, and a run may be cancelled again after each retry. */
const roundOf = ({ agent, id, startedMs, retries = 0 }: RunSummary): string => `${agent} ${id} ${startedMs} ${retries}`;

export const answerNote = (run: RunSummary, approval: string, approved: boolean, by: string): RunNote => ({
  event: approved ? 'approvalGiven' : 'approvalRefused',
  key: `${approval} ${run.startedMs}`,
  text: `${by} ${approved ? 'approved' : 'rejected'} ${approval} for ${nameOf(run)}`,
  details: { ...detailsOf(run, by), approval },
});

export const cancelNote = (run: RunSummary, by: string, kills: boolean): RunNote => ({
  event: 'runCancelled',
  key: kills ? `${roundOf(run)} killed` : roundOf(run),
  text: `${by} cancelled ${nameOf(run)}${kills ? ' without its clean-up' : ''}`,
  details: detailsOf(run, by),
});

export const retryNote = (run: RunSummary, by: string): RunNote => ({
  event: 'runRetried',
  key: roundOf(run),
  text: `${by} retried ${nameOf(run)}`,
  details: detailsOf(run, by),
});
