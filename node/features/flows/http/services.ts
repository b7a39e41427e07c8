import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { type Api, perform, type ServerBasis } from '../../../http/routes/route.ts';
import type { Outcome } from '../../../kernel/interface/operation.ts';
import { toBytes } from '../../../lib/text.ts';
import { timedId } from '../../../lib/timed-id.ts';
import type * as Schedules from '../model/schedule.ts';
import { FlowService } from '../service.ts';
import { type RunStreamLimits, RunStreams, runStreamLimits } from './run-stream.ts';

declare module '../../../http/routes/route.ts' {
  interface HostServices {
    /** Loads the library for cron expressions, which a node needs only for flows. */
    schedules(): Promise<Pick<typeof Schedules, 'whatIsWrongWithSchedule'>>;
    runStreams?: Partial<RunStreamLimits>;
  }
  interface Api {
    /** Routes use `flowsOf`, which keeps to the scope of the token. */
    flows: Pick<FlowService, 'forRequest'>;
    runStreams: RunStreams;
  }
}

/** The flows as the token of the request may see them. */
export const flowsOf = (api: Api, { caller }: FastifyRequest): FlowService =>
  api.flows.forRequest(api.ask, caller?.type);

/** The state of a flow agent is empty or, until it is converted, begins with a digit, so most states need no second look. */
const mayBeJournal = (outcome: Outcome<'state'>): boolean =>
  outcome.ok ? (outcome.result.state[0] ?? 0) <= 0x39 : outcome.error.code === 'stateTooLargeToTell';

/** A flow agent has only rows, so counts stand in the place of its state. */
const summarizeState: Api['summarizeState'] = async (api, request, { agent, ttlMs }, outcome) => {
  if (!mayBeJournal(outcome)) return undefined;
  const flows = flowsOf(api, request);
  const all = (await flows.types()).flatMap(({ agents, copies = [] }) => [...agents, ...copies]);
  if (!all.some(({ id }) => id === agent)) return undefined;
  const step = outcome.ok ? outcome.result : (await perform(api, { type: 'history', agent, ttlMs })).steps[0];
  const { approvals, ...runs } = await flows.query(agent, { kind: 'counts' }, ttlMs);
  const state = toBytes(JSON.stringify({ runtime: 'flows', runs, open_approvals: approvals }));
  return { agent, epoch: step?.epoch ?? 0, sequence: step?.sequence ?? 0, state };
};

export function flowServices({ ask, blobs, runStreams: limits }: ServerBasis, server: FastifyInstance) {
  const runStreams = new RunStreams({ ...runStreamLimits, ...limits });
  server.addHook('preClose', async () => runStreams.close());
  const flows = new FlowService({
    ask,
    blobs,
    unique: () => timedId(Date.now(), randomUUID()),
    pause: (ms) => delay(ms, undefined, { ref: false }),
  });
  return { flows, runStreams, summarizeState };
}
