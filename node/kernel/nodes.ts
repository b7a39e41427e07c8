import { Type } from 'typebox';
import type { CountsView, NodeView, StatusView } from './interface/views.ts';
import { errors } from './model/errors.ts';
import { limits, type TimeoutsView, timeoutProfileNames } from './model/settings.ts';
import { type Handlers, type Kernel, type Module, outcomeOf } from './module.ts';
import { NodeDrainAnswer, StatusAnswer, TimeoutsAnswer } from './node-answers.ts';
import { anyConsistency, clusterUrl, defineOperation, fromLeader, leaderOnly, pageFields } from './operation.ts';
import { conclude } from './rpc/conclusion.ts';
import { between, Id, optional, text, typed } from './schema.ts';

const Drained = typed<{ node: NodeView }>();
const drainRoute = {
  url: `${clusterUrl}/nodes/:node/drain`,
  answer: NodeDrainAnswer,
  errors: ['nodeUnknown'],
} as const;
const timeoutsRoute = { url: `${clusterUrl}/timeouts`, answer: TimeoutsAnswer } as const;

const operations = {
  status: defineOperation({
    kind: 'query',
    runsOn: 'self',
    input: {},
    output: typed<StatusView>(),
    route: {
      method: 'GET',
      url: `${clusterUrl}/status`,
      summary: 'Returns what this node sees of the cluster',
      answer: StatusAnswer,
      ...anyConsistency,
    },
  }),
  /** The status in numbers. A scrape must show a disk that hangs, so it cannot wait for that disk. */
  counts: defineOperation({ kind: 'call', runsOn: 'self', isUrgent: true, input: {}, output: typed<CountsView>() }),
  nodes: defineOperation({ kind: 'query', runsOn: 'self', input: pageFields, output: typed<NodeView[]>() }),
  /** What a node still has to receive since its start; empty when it has settled. */
  settling: defineOperation({
    kind: 'query',
    input: { node: Id, ...leaderOnly },
    output: Type.Object({ waitsFor: text() }),
  }),
  drain: defineOperation({
    kind: 'command',
    input: {
      node: Id,
      deadlineMs: optional(between(1, limits.drainDeadlineMsMax, 'time after which the drain is reported as overdue')),
    },
    output: Drained,
    route: {
      ...drainRoute,
      method: 'POST',
      summary: 'Moves all agents, states and roles away from a node',
      description: 'Answers at once.',
      body: ['deadlineMs'],
      isBodyOpen: true,
    },
  }),
  undrain: defineOperation({
    kind: 'command',
    input: { node: Id },
    output: Drained,
    route: {
      ...drainRoute,
      method: 'DELETE',
      summary: 'Undoes a drain; a node that was asked to stop and has not left stays',
    },
  }),
  lead: defineOperation({
    kind: 'call',
    isAudited: true,
    input: { node: Id },
    output: Type.Object({ node: text(), from: text('the former leader; the same as `node` if that led already') }),
    route: {
      method: 'POST',
      url: `${clusterUrl}/nodes/:node/lead`,
      summary: 'Transfers leadership to a voter',
      description: 'Answers once the voter was told to stand for election. The status shows which node leads then.',
      errors: ['nodeUnknown', 'cannotLead'],
    },
  }),
  timeouts: defineOperation({
    kind: 'query',
    input: leaderOnly,
    output: typed<TimeoutsView>(),
    route: {
      ...timeoutsRoute,
      ...fromLeader,
      method: 'GET',
      summary: 'Returns the timeout profile',
    },
  }),
  setTimeouts: defineOperation({
    kind: 'command',
    input: { profile: Type.Enum(timeoutProfileNames) },
    output: typed<TimeoutsView>(),
    route: {
      ...timeoutsRoute,
      method: 'PUT',
      summary: 'Changes the timeout profile of all nodes',
      description: '`commandInvalid`: a member runs a program without timeout profiles.',
      body: ['profile'],
      errors: ['commandInvalid'],
    },
  }),
};

function handlersOf({ context, log, fitness, agents: { views } }: Kernel): Handlers<typeof operations> {
  const timeouts = () => log.timeouts.view(log.raft);
  const drained = (node: string) => {
    const view = views.nodes().find(({ id }) => id === node);
    return view ? { node: view } : errors.nodeUnknown({ node });
  };
  return {
    status: () => views.status(context.out.cluster),
    counts: (_, { done }) => done({ ok: true, result: views.counts(context.out.cluster) }),
    nodes: (page) => views.nodes(page),
    settling: ({ node }) => ({ waitsFor: views.whyUnsettled(node) ?? '' }),
    drain: ({ node, deadlineMs }, { propose }) =>
      propose({ kind: 'drainBegin', node, boot: undefined, deadlineMs }, () => drained(node)),
    // Only the log knows whether there is a drain, since its command may still be on its way. If there is none, the log
    // refuses, which is a success for the user.
    undrain: ({ node }, { by, done }) =>
      log.propose({ kind: 'drainUndo', node, by }, (result) =>
        done(result.ok || result.error.code === 'commandInvalid' ? outcomeOf(drained(node)) : result),
      ),
    lead: ({ node }, { requester, done }) => done(fitness.handOver(node, requester)),
    timeouts,
    setTimeouts({ profile }, { by, done, propose }) {
      const isDefault = profile === 'lan' && timeouts().profile === 'lan' && !timeouts().isInLog;
      if (!isDefault || log.isProposed('timeouts', '')) return propose({ kind: 'timeoutsSet', profile }, timeouts);
      conclude(log, undefined, by, (result) => done(result.ok ? { ok: true, result: timeouts() } : result));
    },
  };
}

const declared = { name: 'nodes', title: 'Cluster and nodes', operations };

/** The kernel's own operations: the status of the cluster, its nodes, leadership and timeouts. */
export const nodes: Module<typeof declared> = { ...declared, start: (kernel) => ({ handle: handlersOf(kernel) }) };
