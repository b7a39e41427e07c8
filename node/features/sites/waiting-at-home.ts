import {
  type EntryNodeAnswers,
  type EntryNodes,
  waitingTasksOf,
  withEntryNodes,
} from '../../agents/requests/entry-nodes.ts';
import type { Done, OperationOf, Outcome } from '../../kernel/interface/operation.ts';
import { errors, refusal } from '../../kernel/model/errors.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { callSite, type SiteParts } from './requests.ts';
import { outcomeFromSite } from './site-answers.ts';
import { sitesOf } from './state.ts';

type Parts = SiteParts & { entryNodes: EntryNodes };
type Call = OperationOf<'siteCall'>;
type OnAnswers = (answers: EntryNodeAnswers) => void;

/**
 * Calls a site. A task with a key waits at its entry node at home, which the site cannot ask. So when tasks are listed or
 * cancelled, the node that holds the link asks home's entry nodes, as an agent's host does. It asks them before the
 * site, at which a task that leaves them meanwhile arrives.
 */
export function callWithEntryNodes(at: Parts, operation: Call, request: string, done: Done<'siteCall'>): void {
  if (operation.call.kind === 'tasks') listTasks(at, operation, request, done);
  else if (operation.call.kind === 'taskCancel') cancelTask(at, operation, request, done);
  else callSite(at, operation, request, done);
}

function listTasks(at: Parts, operation: Call, request: string, done: Done<'siteCall'>): void {
  const { site, call, ttlMs } = operation;
  const { state } = at.log;
  const asked = { type: 'tasks', agent: String(call.agent), ttlMs } as const;
  const list: OnAnswers = ({ tasks, silent }) => {
    const queued = at.sites.links.callsTo(site)?.tasksOf(asked.agent) ?? [];
    const answers = { tasks: [{ node: at.context.self, ...waitingTasksOf(asked.agent, queued) }, ...tasks], silent };
    callSite(at, operation, request, (outcome) => {
      const read = outcomeFromSite(asked, site, outcome, false) as Outcome<'tasks'>;
      done(read.ok ? { ok: true, result: { value: { ...withEntryNodes(state, read.result, answers) } } } : outcome);
    });
  };
  forEachName(state, operation, (name, onAnswers) => at.entryNodes.ask(name, '', onAnswers), list);
}

/** The cancellation is final only when the task waits at no entry node any more, since the agent will forget it. */
function cancelTask(at: Parts, operation: Call, request: string, done: Done<'siteCall'>): void {
  const { site, call, ttlMs } = operation;
  const { state } = at.log;
  const [agent, task] = [String(call.agent), String(call.task)];
  const notReady = refusal(errors.agentNotReady({ agent }));
  const cancel: OnAnswers = ({ tasks, silent }) =>
    callSite(at, { ...operation, call: { ...call, waitsAtHome: tasks.length > 0 } }, request, (outcome) => {
      const asked = { type: 'taskCancel', agent, task, ttlMs } as const;
      const read = outcomeFromSite(asked, site, outcome, false) as Outcome<'taskCancel'>;
      // The task may still wait at a node of home, also at one that did not answer.
      const mayArrive = tasks.length > 0 || silent > 0;
      if (!read.ok) return done(read.error.code === 'taskUnknown' && mayArrive ? notReady : outcome);
      // An earlier attempt may have failed to end the task at the entry nodes, so all are told again.
      const nodes = read.result.was === 'cancelled' ? undefined : tasks.map(({ node }) => node);
      forEachName(
        state,
        operation,
        (name, onAnswers) => at.entryNodes.end(name, task, nodes, onAnswers, read.result.branch),
        (ended) => {
          at.sites.links.callsTo(site)?.forget(agent, task);
          done(ended.silent === 0 ? outcome : notReady);
        },
      );
    });
  forEachName(state, operation, (name, onAnswers) => at.entryNodes.ask(name, task, onAnswers), cancel);
}

/** Runs a round for each name that the called agent has at home, and joins the answers. */
function forEachName(
  state: ClusterState,
  { site, call }: Call,
  round: (name: string, done: OnAnswers) => void,
  done: OnAnswers,
): void {
  const agent = String(call.agent);
  const names = [`${site}:${agent}`, ...(sitesOf(state).ofAgent(agent)?.site.name === site ? [agent] : [])];
  const all: EntryNodeAnswers[] = [];
  const join: OnAnswers = (answers) => {
    if (all.push(answers) < names.length) return;
    done({ tasks: all.flatMap(({ tasks }) => tasks), silent: Math.max(...all.map(({ silent }) => silent)) });
  };
  for (const name of names) round(name, join);
}
