import { type Api, perform, thrown } from '../../../http/routes/route.ts';
import type { Outcome, Results } from '../../../kernel/interface/operation.ts';
import { toBytes } from '../../../lib/text.ts';

/** A journal is empty or begins with the number of a run, so most states need no second look. */
const mayBeJournal = (outcome: Outcome<'state'>): boolean =>
  outcome.ok ? (outcome.result.state[0] ?? 0) <= 0x39 : outcome.error.code === 'stateTooLargeToTell';

/** The state of an agent. A journal is no JSON and may be too large for an answer, so counts stand in its place. */
export async function readState(api: Api, agent: string, ttlMs: number): Promise<Results['state']> {
  const ask = () => api.ask({ type: 'state', agent, ttlMs }) as Promise<Outcome<'state'>>;
  const outcome = await api.stateReads.read(agent, ask);
  const types = mayBeJournal(outcome) ? await api.flows.types() : [];
  if (!types.some(({ agents, copies = [] }) => [...agents, ...copies].some(({ id }) => id === agent))) {
    if (outcome.ok) return outcome.result;
    throw thrown(outcome.error);
  }
  const step = outcome.ok ? outcome.result : (await perform(api, { type: 'history', agent, ttlMs })).steps[0];
  const { approvals, ...runs } = await api.flows.query(agent, { kind: 'counts' }, ttlMs);
  const state = toBytes(JSON.stringify({ runtime: 'flows', runs, open_approvals: approvals }));
  return { agent, epoch: step?.epoch ?? 0, sequence: step?.sequence ?? 0, state };
}
