import type { Right } from '../../../../kernel/model/requester.ts';

/** `reads` changes nothing; `changes` can be undone or loses nothing; `destroys` loses something for good, or may. */
export type Effect = 'reads' | 'changes' | 'destroys';

export interface ToolChoice {
  /** Method and path, as the route has them. */
  route: string;
  effect: Effect;
  /** The token needs this right itself: the role that allows the route to a person does not allow the tool to a model. */
  right?: Right;
  /** A repeated call has no second effect. */
  isIdempotent?: true;
  /** The call makes users' code run, which may do anything outside the cluster. */
  runsCode?: true;
  /** What a model needs to know beyond the route's summary. */
  hint?: string;
  /** The only fields of the body that the tool takes; all when omitted. */
  fields?: readonly string[];
  /** Query parameters that the tool sets itself. */
  fixed?: Readonly<Record<string, string>>;
}

const cluster = '/api/v1/cluster';
const agent = `${cluster}/agents/:agent`;
const run = '/api/v1/flows/:flow/runs/:run';
const reads = (path: string, more?: Partial<ToolChoice>): ToolChoice => ({
  route: `GET ${path}`,
  effect: 'reads',
  ...more,
});

/**
 * The routes that are tools. The list is closed on purpose: what a tool returns goes into a model's context, so no route
 * for secrets, keys, tokens, invitations, backups or the values of keys is here, and none that takes code.
 */
export const toolTable: Readonly<Record<string, ToolChoice>> = {
  cluster_status: reads(`${cluster}/status`),
  list_nodes: reads(`${cluster}/nodes`),
  list_events: reads(`${cluster}/events`, {
    fixed: { follow: 'false', named: 'true' },
    hint: 'This tool only lists them.',
  }),
  read_audit_trail: reads(`${cluster}/audit`),
  drain_node: { route: `POST ${cluster}/nodes/:node/drain`, effect: 'changes', isIdempotent: true },
  undrain_node: { route: `DELETE ${cluster}/nodes/:node/drain`, effect: 'changes', isIdempotent: true },

  list_types: reads(`${cluster}/types`),
  list_agents: reads(`${cluster}/agent-summaries`),
  get_agent: reads(agent),
  get_agent_state: reads(`${agent}/state`),
  get_agent_output: reads(`${agent}/output`),
  explain_agent: reads(`${agent}/explain`),
  list_agent_tasks: reads(`${agent}/tasks`),
  send_task: {
    route: `POST ${agent}/tasks`,
    effect: 'destroys',
    runsCode: true,
    hint: 'Give an `id`: a repeated call with the same id takes effect once.',
  },
  deploy_agents: {
    route: `POST ${cluster}/agents/deploy`,
    effect: 'changes',
    fields: ['agent_type', 'name', 'count'],
    hint: 'The type has to be one of `list_types`.',
  },
  move_agent: { route: `POST ${agent}/migrate`, effect: 'changes', fields: ['target', 'wait'] },
  delete_agent: {
    route: `DELETE ${agent}`,
    effect: 'destroys',
    isIdempotent: true,
    hint: 'A refusal names the unfinished work that would be lost. Give `force` only after your user has agreed to that.',
  },

  list_flows: reads('/api/v1/flows'),
  start_run: {
    route: 'POST /api/v1/flows/:flow/runs',
    effect: 'changes',
    runsCode: true,
    hint: 'The answer comes at once; `get_run` with `wait_ms` waits for the result.',
  },
  list_runs: reads('/api/v1/runs'),
  get_run: reads(run),
  send_run_event: { route: `POST ${run}/events/:name`, effect: 'changes', runsCode: true },
  cancel_run: { route: `POST ${run}/cancel`, effect: 'destroys', isIdempotent: true },
  retry_run: { route: `POST ${run}/retry`, effect: 'changes', runsCode: true },
  list_approvals: reads('/api/v1/approvals'),
  answer_approval: {
    route: 'POST /api/v1/approvals/:approval',
    right: 'approve',
    effect: 'destroys',
    isIdempotent: true,
    runsCode: true,
    hint: 'The run asks a person, and the answer is final: give only the answer that your user has given.',
  },
};
