import type { AgentSummary, ClusterEvent, ClusterNode, Home, RemoteSite } from '../client/answers.ts';
import type { DeadLetters } from '../client/dead-letters.ts';
import { countText, namesText, sentence, timeText } from '../parts/format.ts';

export interface Problem {
  tone: 'bad' | 'warn' | 'plain';
  title: string;
  /** The cause in the node's words, which may contain users' text. */
  cause?: string | undefined;
  /** What to do. Backticks enclose code. */
  advice: string;
  link?: { text: string; view: string; item?: string | undefined; query?: Record<string, string> } | undefined;
}

export interface Observed {
  nodes: readonly ClusterNode[];
  agents: readonly AgentSummary[];
  events: readonly ClusterEvent[];
  deadLetters: readonly DeadLetters[];
  sites?: readonly RemoteSite[] | undefined;
  home?: Home | undefined;
  /** Why the page's node hears no leader with a majority. */
  notReady: string | undefined;
  nowMs: number;
}

/** "a is", "a and b are". */
const subject = (names: readonly string[], one: string, several: string): string =>
  `${namesText(names)} ${names.length === 1 ? one : several}`;

function quorumProblems({ nodes, notReady }: Observed): Problem[] {
  const voters = nodes.filter(({ voter }) => voter);
  const missing = voters.filter(({ reachable }) => !reachable).map(({ name }) => name);
  const [left, needed] = [voters.length - missing.length, Math.floor(voters.length / 2) + 1];
  const cause = `${left} of ${countText(voters.length, 'voter')} can be reached, and a majority needs ${needed}`;
  if (notReady !== undefined) {
    const advice =
      left < needed
        ? `Bring back ${namesText(missing)}, or the network to them. If they are lost for good, see \`conclave recover\`.`
        : 'An election normally ends within seconds. If this lasts, check the network and the load of the voters.';
    const title = 'This node hears no leader with a majority: its fenced agents wait';
    return [{ tone: 'bad', title, cause: left < needed ? cause : notReady, advice }];
  }
  if (missing.length === 0 || left > needed) return [];
  const advice = `Bring back ${namesText(missing)} or add a node, and stop no other voter until then.`;
  return [{ tone: 'warn', title: 'The loss of one more voter would stop the cluster', cause, advice }];
}

interface Rule<T> {
  tone: Problem['tone'];
  applies(item: T): boolean;
  verbs: readonly [one: string, several: string];
  cause(item: T): string | null | undefined;
  advice: string;
}

const nodeRules: readonly Rule<ClusterNode>[] = [
  {
    tone: 'bad',
    applies: ({ membership }) => membership === 'dead',
    verbs: ['is dead', 'are dead'],
    cause: ({ exit }) => exit?.reason,
    advice:
      'Start the node again, or replace it; `conclave logs <node>` shows its last lines. Other nodes take over its agents.',
  },
  {
    tone: 'warn',
    applies: ({ membership, reachable }) => membership === 'alive' && !reachable,
    verbs: ['does not answer', 'do not answer'],
    cause: ({ exit }) => exit?.reason,
    advice:
      'Check the process and the network of the node. A majority declares it dead if others cannot reach it either.',
  },
  {
    tone: 'warn',
    applies: ({ reachable, health }) => reachable && typeof health?.degraded_since_ms === 'number',
    verbs: ['is degraded', 'are degraded'],
    cause: ({ health }) => health?.reason,
    advice: 'Check the load and the disk of its machine. The node gets no new agents until it has recovered.',
  },
  {
    tone: 'warn',
    applies: ({ status, drain }) => status === 'draining' && drain?.overdue === true && !drain.done,
    verbs: ['is past the deadline of its drain', 'are past the deadlines of their drains'],
    cause: ({ drain }) => drain?.waits_for[0],
    advice: 'Add a node that can take what is left, or undo the drain.',
  },
  {
    tone: 'plain',
    applies: ({ status, drain }) => status === 'draining' && drain?.overdue === false && !drain.done,
    verbs: ['is draining', 'are draining'],
    cause: ({ drain }) => drain?.waits_for[0],
    advice: 'Keep the node running until the drain is done.',
  },
  {
    tone: 'plain',
    applies: ({ status, drain }) => status === 'draining' && drain?.done === true,
    verbs: ['is drained', 'are drained'],
    cause: () => undefined,
    advice: 'Switch the node off, or undo the drain so that it takes agents again.',
  },
];

function nodeProblems({ nodes }: Observed): Problem[] {
  return nodeRules.flatMap(({ tone, applies, verbs, cause, advice }) => {
    const found = nodes.filter(applies);
    const [first] = found;
    if (first === undefined) return [];
    const title = subject(
      found.map(({ name }) => name),
      ...verbs,
    );
    const link = { text: `Show ${first.name}`, view: 'cluster', item: first.id };
    return [
      {
        tone,
        title,
        cause: causeOf(found.length, first.name, cause(first)),
        advice: advice.replace('<node>', () => first.name),
        link,
      },
    ];
  });
}

/** Of several, the first one stands for all. */
const causeOf = (count: number, name: string, cause: string | null | undefined): string | undefined =>
  cause ? `${count === 1 ? '' : `${name}: `}${cause}` : undefined;

const agentRules: readonly (Rule<AgentSummary> & { state: string })[] = [
  {
    tone: 'bad',
    state: 'stuck',
    applies: ({ stuck }) => stuck,
    verbs: ['is stuck', 'are stuck'],
    cause: () => 'most holders of its state are missing',
    advice:
      'Start the missing holders. If they are lost for good, `conclave recover-agent <agent>` continues from what is left.',
  },
  {
    tone: 'bad',
    state: 'crash looping',
    applies: ({ status, stuck }) => status === 'crash_looping' && !stuck,
    verbs: ['keeps failing', 'keep failing'],
    cause: ({ reason }) => reason,
    advice: 'Read what the agent prints, correct its code, and roll that out with `conclave upgrade`.',
  },
  {
    tone: 'warn',
    state: 'pending',
    applies: ({ status, stuck }) => status === 'pending' && !stuck,
    verbs: ['waits for a node', 'wait for a node'],
    cause: ({ reason }) => reason,
    advice: 'Add a node that has what the agent needs, or make room on one.',
  },
  {
    tone: 'warn',
    state: 'paused',
    applies: ({ status }) => status === 'paused',
    verbs: ['is paused', 'are paused'],
    cause: ({ reason }) => reason,
    advice: 'States and runs can be read. No code runs, timers and messages wait, and tasks are refused.',
  },
  {
    tone: 'plain',
    state: 'recovering',
    applies: ({ status, stuck, moving }) => status === 'recovering' && !stuck && !moving,
    verbs: ['is starting or recovering', 'are starting or recovering'],
    cause: ({ reason }) => reason,
    advice: 'Tasks wait meanwhile. This normally ends within seconds.',
  },
];

function agentProblems({ agents }: Observed): Problem[] {
  return agentRules.flatMap(({ tone, state, applies, verbs, cause, advice }) => {
    const found = agents.filter(applies);
    const [first] = found;
    if (first === undefined) return [];
    const title = subject(
      found.map(({ id }) => id),
      ...verbs,
    );
    const link = { text: 'Show why', view: 'agents', item: first.id, query: { state } };
    return [
      {
        tone,
        title,
        cause: causeOf(found.length, first.id, cause(first)),
        advice: advice.replace('<agent>', () => first.id),
        link,
      },
    ];
  });
}

function deadLetterProblems({ deadLetters }: Observed): Problem[] {
  const [first] = deadLetters;
  if (first === undefined) return [];
  const names = deadLetters.map(({ agent }) => agent);
  return [
    {
      tone: 'warn',
      title: subject(names, 'has dead-lettered tasks', 'have dead-lettered tasks'),
      cause: causeOf(names.length, first.agent, first.tasks.at(-1)?.reason),
      advice:
        'Such a task kept ending its agent, or is a message that has expired. Correct the cause and retry the task, or cancel it.',
      link: { text: 'Show the tasks', view: 'agents', item: first.agent, query: { panel: 'tasks' } },
    },
  ];
}

/** Troubles of which only an event tells. No event tells of their end, so they are listed for a while. */
const eventAdvice: Record<string, readonly [title: string, advice: string, panel?: string]> = {
  letterDropped: ['A message was not delivered', 'Check that its receiver exists and answers.'],
  stateNearLimit: ['A state is near its limit', 'Let the agent keep less in its state.', 'state'],
  holderFull: ['A node has no room for a state', 'Add nodes, or delete agents.'],
  migrationFailed: ['A move failed', 'The agent stays where it was. Move it again, or to another node.'],
  rolloutTurned: ['A rollout was rolled back', 'Correct the new version, and run `conclave upgrade` again.'],
  branchWaits: ['A branch cannot be reconciled', 'Delete forks of the agent: see `conclave forks`.'],
  joinRefused: ['A node was not admitted', 'Do what the reason says, and start that node again.'],
  strangerIgnored: ['A node of another cluster connects', 'Correct `CONCLAVE_JOIN` of that node.'],
  storeDamaged: ['A disk lost or altered data', 'Check that disk. The node joins as a new member.'],
  auditBehind: ['The audit archive is behind', 'See what the agent `conclave.audit` lacks.'],
  snapshotTooLarge: ['The state of the cluster is too large for a snapshot', 'Delete agents or keys.'],
};
const eventListedMs = 15 * 60_000;

function eventProblems({ events, nowMs }: Observed): Problem[] {
  const recent = events.filter(({ level, at_ms: atMs }) => level !== 'info' && nowMs - (atMs ?? 0) < eventListedMs);
  return Object.entries(eventAdvice).flatMap(([kind, [what, advice, panel = '']]) => {
    const last = recent.findLast((event) => event.kind === kind);
    if (last === undefined) return [];
    const { agent } = last.details;
    const link =
      typeof agent === 'string' ? { text: `Show ${agent}`, view: 'agents', item: agent, query: { panel } } : undefined;
    const title = `${what} at ${timeText(last.at_ms ?? 0)}`;
    return [{ tone: last.level === 'error' ? 'bad' : 'warn', title, cause: last.text, advice, link }];
  });
}

function siteProblems({ sites = [], home }: Observed): Problem[] {
  const sinceText = ({ since_ms: sinceMs }: Home | RemoteSite): string =>
    sinceMs ? ` since ${timeText(sinceMs)}` : '';
  const problems: Problem[] = [];
  const cut = sites.filter(({ state }) => state === 'autonomous');
  const [first] = cut;
  if (first !== undefined) {
    const names = cut.map(({ site }) => site);
    problems.push({
      tone: 'warn',
      title: `${subject(names, 'is', 'are')} autonomous${cut.length === 1 ? sinceText(first) : ''}`,
      advice:
        'Whether the site still runs is unknown here; intents wait for it. `conclave site show` there says why it has no link.',
      link: { text: 'Show the sites', view: 'sites', item: cut.length === 1 ? first.site : undefined },
    });
  }
  if (home?.state === 'autonomous') {
    problems.push({
      tone: 'warn',
      title: `This site is autonomous${sinceText(home)}`,
      cause: home.last_error ?? undefined,
      advice: 'All agents go on. Check that this cluster can dial its home, through the proxy if there is one.',
      link: { text: 'Show home', view: 'sites' },
    });
  }
  return problems;
}

const urgency = { bad: 0, warn: 1, plain: 2 };

/** What is wrong or under way, the most urgent first. Each kind is listed once, however many nodes or agents it affects. */
export function problemsOf(observed: Observed): Problem[] {
  return [quorumProblems, nodeProblems, agentProblems, deadLetterProblems, siteProblems, eventProblems]
    .flatMap((find) => find(observed))
    .map((problem) => ({ ...problem, cause: problem.cause && sentence(problem.cause) }))
    .sort((a, b) => urgency[a.tone] - urgency[b.tone]);
}
