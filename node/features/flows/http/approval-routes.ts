import type { Static } from 'typebox';
import { withRaw } from '../../../http/json/views.ts';
import { type Api, idempotencyKey, nameOfCaller, type Route } from '../../../http/routes/route.ts';
import { flowLimits } from '../model/limits.ts';
import type { TypeFilter } from '../service/flow-service.ts';
import { ApprovalsAnswer, approvalJson, RunAnswer, runJson } from './run-json.ts';
import {
  AnswerBody,
  ApprovalParams,
  ApprovalsQuery,
  flowIn,
  limitIn,
  listErrors,
  refuseIncomplete,
  valueText,
} from './run-requests.ts';

const url = '/api/v1/approvals';

/** Only the agent of a run has its approvals. `silent`: the agents of the flow that did not answer. */
async function silentOfRun({ flows }: Api, passes: TypeFilter, run: string, silent: string[]): Promise<string[]> {
  if (silent.length === 0) return silent;
  const { items } = await flows.askAll({ kind: 'summary', run }, passes);
  return items.some((summary) => summary !== null && !silent.includes(summary.agent)) ? [] : silent;
}

/** The routes for the questions that runs ask persons. */
export const approvalRoutes: readonly Route[] = [
  {
    method: 'GET',
    url,
    rights: ['approve'],
    summary: 'Lists the approvals that runs wait for, from the oldest',
    answer: ApprovalsAnswer,
    errors: listErrors,
    isForFlowScope: true,
    querystring: ApprovalsQuery,
    async handle(api, request) {
      const { run } = request.query as ApprovalsQuery;
      const { flow, passes } = await flowIn(api, request);
      const filter = { ...(flow && { flow }), ...(run && { run }) };
      const { items, hasMore, ...listed } = await api.flows.approvals(limitIn(request), passes, filter);
      const silent = passes && run ? await silentOfRun(api, passes, run, listed.silent) : listed.silent;
      refuseIncomplete(request, silent);
      const texts: string[] = [];
      let length = 0;
      // The details of each approval may be as large as any value, so the answer ends when it has that size.
      for (const approval of items) {
        if (length > flowLimits.valueBytesMax) break;
        const text = withRaw(approvalJson(approval), 'details', await valueText(api, request, approval.details));
        texts.push(text);
        length += text.length;
      }
      const more = hasMore || texts.length < items.length;
      return withRaw({ more, silent_agents: silent }, 'approvals', `[${texts.join(',')}]`);
    },
  },
  {
    method: 'POST',
    url: `${url}/:approval`,
    rights: ['approve'],
    summary: 'Approves or rejects what a run asks',
    description:
      "The run gets the answer with the token's name, and the audit trail and the events record it. Only the first answer " +
      'counts. The same request may be sent again until it is answered; an `Idempotency-Key` tells it from an equal ' +
      'answer of another person whose token has the same name.',
    takesKey: true,
    answer: RunAnswer,
    errors: [
      'approvalUnknown',
      'approvalAnswered',
      'auditMissing',
      'agentNotReady',
      'agentPaused',
      'deadlineExceeded',
      'outcomeUnknown',
    ],
    isForFlowScope: true,
    params: ApprovalParams,
    body: AnswerBody,
    async handle(api, request) {
      const { approval } = request.params as Static<typeof ApprovalParams>;
      const key = idempotencyKey(request);
      const answer = {
        ...(request.body as Static<typeof AnswerBody>),
        by: nameOfCaller(request),
        ...(key && { request: key }),
      };
      return runJson((await api.flows.answer(approval, answer)).run);
    },
  },
];
