import { modules } from '../../node/modules.ts';
import { blocks, code, prose, table } from './markdown.ts';

/** The heading for the errors of each HTTP status. Those with the status 0 never reach HTTP. */
const headings: ReadonlyMap<number, string> = new Map([
  [400, '400: the request is malformed'],
  [401, '401: the token is missing or invalid'],
  [403, '403: the request is not allowed'],
  [404, '404: there is no such thing'],
  [405, '405: the path has other methods'],
  [408, '408: send the request again'],
  [409, '409: the current state does not allow the request'],
  [410, '410: gone for good'],
  [412, '412: a precondition does not hold'],
  [413, '413: the request is too large'],
  [422, '422: the request cannot be carried out'],
  [424, '424: a home, proxy or relay cannot be used'],
  [429, '429: a queue is full, so retry later'],
  [500, '500: a fault of the node or of a site'],
  [502, '502: the target of the proxy failed'],
  [503, '503: retry, at this node or another'],
  [504, '504: no outcome in time'],
  [507, '507: a disk is nearly full'],
  [508, '508: a loop'],
  [0, "Only in a node's log"],
]);

/** The model gateway answers in OpenAI's form, so no module declares its codes. */
const gatewayErrors: readonly (readonly [status: number, name: string, meaning: string])[] = [
  [400, 'background_unsupported', 'the request has `background: true`'],
  [400, 'invalid_body', 'the body is not UTF-8, is nested too deeply, or has no `model`'],
  [400, 'output_limit_ignored', "under a budget, the provider streamed more than the request's own limit"],
  [400, 'price_unknown', 'the run has a budget in dollars, and the model or a tool has no price'],
  [400, 'step_over', 'the attempt of the step has ended without awaiting its call'],
  [400, 'step_unknown', "a flow's request comes from no step, and lacks a step's `apiKey`"],
  [400, 'tool_calls_unlimited', "under a budget, a provider's own tool needs `max_tool_calls`"],
  [401, 'invalid_api_key', 'the key is not that of an agent on this node'],
  [401, 'provider_key_missing', "the cluster lacks the provider's secret"],
  [401, 'provider_key_refused', "the provider's secret is wrong"],
  [402, 'budget_exceeded', "the run's budget does not cover the call, or has cut its answer short"],
  [402, 'insufficient_quota', "the provider's account has no credit; outside a step, the status is the provider's"],
  [404, 'model_not_found', 'no provider serves the model'],
  [404, 'unknown_url', 'the gateway does not serve the path'],
  [413, 'answer_too_large', "the provider's answer is too large"],
  [413, 'request_too_large', 'the request is too large'],
  [429, 'gateway_full', 'the node has its maximum number of open calls'],
  [429, 'rate_limit_exceeded', "the cluster's rate limit for the provider is used up"],
  [500, 'gateway_failed', 'an unexpected error in the node'],
  [502, 'provider_failed', 'the provider could not finish its answer, and gave no code of its own'],
  [502, 'provider_unreachable', 'the connection to the provider failed, broke or stayed silent'],
  [503, 'answer_not_kept', 'the answer cannot be recorded now'],
  [503, 'answer_not_readable', 'the recorded answer cannot be read now'],
  [503, 'provider_key_unreadable', "the provider's secret is lost, or has not reached this node yet"],
  [503, 'step_stopped', "the step's agent has stopped or moves"],
];

/** Every error code with its meaning, by HTTP status. */
export function errorsPart(): string {
  const all = [...modules.errors].toSorted(([one], [other]) => one.localeCompare(other, 'en'));
  const byStatus = Map.groupBy(all, ([, { status }]) => status);
  for (const status of byStatus.keys())
    if (!headings.has(status))
      throw new Error(`The status ${status} has no heading. Add one in ${import.meta.filename}.`);
  const sections = [...headings].flatMap(([status, heading]) => {
    const rows = byStatus.get(status)?.map(([name, { meaning }]) => [code(name), prose(meaning)]);
    return rows === undefined ? [] : [`## ${heading}`, table(['code', 'meaning'], rows)];
  });
  const gatewayRows = gatewayErrors.map(([status, name, meaning]) => [code(name), String(status), prose(meaning)]);
  return blocks(
    ...sections,
    '## The model gateway',
    "The gateway's errors have OpenAI's form. Other errors of a provider pass through.",
    table(['code', 'status', 'meaning'], gatewayRows),
  );
}
