import { generateKeyPairSync, type KeyObject } from 'node:crypto';
import { SignJWT } from 'jose';
import type { GroupView } from '../../node/agents/model/agent-spec.ts';
import type { BranchEntry } from '../../node/agents/model/branch.ts';
import { encodeMailbox } from '../../node/agents/model/mailbox.ts';
import type { RebalanceView } from '../../node/agents/model/migration.ts';
import type { RolloutView, TypeView } from '../../node/agents/model/rollout.ts';
import type { InvitationView } from '../../node/features/access/invitations.ts';
import { createNodeBackups } from '../../node/features/backup/host/node-backups.ts';
import { ReportLog } from '../../node/features/observability/host/event-log.ts';
import { WebhookSender, type WebhookSenderInit } from '../../node/features/webhook/host/sender.ts';
import { backlogMetrics } from '../../node/features/webhook/host.ts';
import { HostMetrics } from '../../node/host/host-metrics.ts';
import { createServer, type ServerInit } from '../../node/http/server.ts';
import type { ModuleOperation } from '../../node/kernel/declared.ts';
import { Histogram } from '../../node/kernel/interface/histogram.ts';
import type {
  AgentView,
  CountsView,
  ExplanationView,
  LeaderView,
  NodeView,
  Operation,
  OperationType,
  Outcome,
  Results,
} from '../../node/kernel/interface/operation.ts';
import type { DrainView } from '../../node/kernel/model/drain.ts';
import { type ConclaveError, errors, toErrorBody } from '../../node/kernel/model/errors.ts';
import { toBytes } from '../../node/lib/text.ts';
import { cutOf } from '../features/backup/cut.ts';
import { MemoryBlobs } from '../features/blobs/memory-blobs.ts';
import { operations } from '../kernel/operations.ts';
import { registrantView } from './registrants/registrant-view.ts';
import { fakeTransport, siteAnswers } from './sites/site-answers.ts';

const invitationView: InvitationView = {
  id: 'i1',
  status: 'open',
  expiresMs: 1_000,
  uses: 1,
  admitted: [],
  mayVote: true,
  invitedBy: 'operator',
};

const keys = generateKeyPairSync('ed25519');
export const privateKey = keys.privateKey;
export const publicKeyPem = keys.publicKey.export({ type: 'spki', format: 'pem' }).toString();

export interface TokenParts {
  key?: KeyObject | Uint8Array;
  alg?: string;
  typ?: string | undefined;
  issuer?: string;
  audience?: string;
  expires?: string | undefined;
  claims?: Record<string, unknown>;
}

/** A token like those of `conclave token`, except for what `parts` changes. */
export async function makeToken(parts: TokenParts = {}): Promise<string> {
  const { key = privateKey, alg = 'EdDSA', issuer = 'conclave', audience = 'conclave-admin' } = parts;
  const typ = 'typ' in parts ? parts.typ : 'at+jwt';
  const expires = 'expires' in parts ? parts.expires : '1h';
  const token = new SignJWT(parts.claims)
    .setProtectedHeader({ alg, ...(typ === undefined ? {} : { typ }) })
    .setIssuer(issuer)
    .setAudience(audience)
    .setSubject('operator')
    .setIssuedAt();
  return (expires === undefined ? token : token.setExpirationTime(expires)).sign(key);
}

export const leader: LeaderView = { id: '12D3KooWnodeone1', name: 'node-1', admin: 'http://127.0.0.1:1', term: 7 };

export function nodeView(number: number, changes: Partial<NodeView> = {}): NodeView {
  return {
    id: `12D3KooWnode${['zero', 'one', 'two', 'three'][number]}${number}`,
    name: `node-${number}`,
    admin: `http://127.0.0.1:${number}`,
    addresses: ['/ip4/127.0.0.1/tcp/7000'],
    program: { version: '0.1.0', build: '9059377e95c8', wire: 2, disk: 2, log: 4 },
    confinement: { mechanism: 'landlock 9', gaps: [] },
    site: 'default',
    machine: 'm1',
    capabilities: ['gpu'],
    labels: { disk: 'ssd' },
    taints: [],
    dedicated: [],
    capacity: { cpu: 2_000, memory: 8_000 },
    reserved: { cpu: 500 },
    membership: 'alive',
    reachable: true,
    status: 'active',
    voter: number < 3,
    voterReason: number < 3 ? 'founder' : '3 voters are enough',
    leader: number === 1,
    agents: 1,
    agentsMax: 100,
    drain: undefined,
    load: { cpu: 0.25, memoryBytes: 96 * 1024 * 1024, loopDelayMs: 1.5, tasksPerS: 10, queueDepth: 0 },
    health: { score: 100, degradedSinceMs: undefined, reason: '' },
    ...changes,
  };
}

export const drainView = (changes: Partial<DrainView> = {}): DrainView => ({
  stopping: false,
  deadlineMs: undefined,
  overdue: false,
  done: false,
  agents: 1,
  states: 2,
  waitsFor: ['agent counter: it moves next'],
  kept: [],
  ...changes,
});

export const rebalanceView = (changes: Partial<RebalanceView> = {}): RebalanceView => ({
  phase: 'moving',
  text: '3 of 12 moves done',
  fullness: { least: 4, mean: 20, most: 34 },
  moves: { done: 3, failed: 0, all: 12 },
  ...changes,
});

export function agentView(id: string, changes: Partial<AgentView> = {}): AgentView {
  return {
    id,
    type: 'counter',
    strategy: 'least_loaded',
    status: 'active',
    host: nodeView(2).id,
    hostName: 'node-2',
    epoch: 12,
    holders: [nodeView(1).id, nodeView(2).id],
    holdersWanted: 3,
    topics: [],
    capabilities: [],
    decision: {
      strategy: 'least_loaded',
      node: nodeView(2).id,
      ranked: [{ node: nodeView(2).id, name: 'node-2', score: 0.9, why: 'cpu 10 %' }],
      rejected: [{ node: nodeView(3).id, name: 'node-3', reason: 'it is draining' }],
    },
    reason: 'deployed',
    migration: undefined,
    migrationEnd: undefined,
    failures: undefined,
    stuck: undefined,
    loss: undefined,
    ...changes,
  };
}

export function explanationView(agent: string, changes: Partial<ExplanationView> = {}): ExplanationView {
  const { status, host, hostName, reason, migration, decision } = agentView(agent);
  const { id: node, name } = nodeView(3);
  const hint = 'fits when it no longer drains';
  return {
    agent,
    status,
    host,
    hostName,
    sinceMs: 1_700_000_000_000,
    reason,
    migration,
    decision,
    text: 'node-2 would be chosen now, too',
    now: { strategy: '', node: host, ranked: [], ...decision, rejected: [{ node, name, reason: 'is draining', hint }] },
    ...changes,
  };
}

export const branchEntry = (id: string, number: number): BranchEntry => ({
  id,
  number,
  base: { epoch: 7, sequence: 3, checksum: 1 },
  sequence: 5,
  host: nodeView(1).id,
  keepers: [nodeView(1).id],
  sinceMs: 1_000,
  untilMs: 2_000,
  tasks: 2,
  end: { outcome: 'forked', reason: 'its code has no merge function', steps: 4, index: 40 },
});

export const rolloutView = (changes: Partial<RolloutView> = {}): RolloutView => ({
  since: 40,
  sinceMs: 1_700_000_000_000,
  from: 1,
  to: 2,
  phase: 'forward',
  maxFailures: 2,
  settleMs: 10_000,
  reason: undefined,
  failed: undefined,
  counts: { settling: 1, pending: 1 },
  agents: [{ agent: 'counter', version: 2, progress: 'settling', reason: undefined }],
  ...changes,
});

export const agentTypeView = (changes: Partial<TypeView> = {}): TypeView => ({
  type: 'counter',
  runtime: 'worker threads',
  version: 1,
  previous: undefined,
  versions: [{ version: 1, agents: 2 }],
  rollout: undefined,
  rolloutEnd: undefined,
  ...changes,
});

export const groupViewOf = (group: string, changes: Partial<GroupView> = {}): GroupView => ({
  group,
  agentType: 'counter',
  replicas: 2,
  strategy: 'least_loaded',
  capabilities: ['gpu'],
  holders: 3,
  agents: [`${group}-1`, `${group}-2`],
  active: 2,
  outdated: 0,
  reason: undefined,
  isLeaving: false,
  ...changes,
});

type Answers = {
  [T in OperationType]?: (
    operation: Extract<Operation, { type: T }>,
  ) => Results[T] | ConclaveError | Promise<Results[T]>;
};

export const counts: CountsView = {
  cluster: 'c1',
  mode: 'quorum',
  self: nodeView(1).id,
  leader,
  nodes: [nodeView(1), nodeView(2), nodeView(3, { membership: 'dead', status: 'inactive' })],
  index: 42,
  agents: { pending: 1, recovering: 0, active: 2, crash_looping: 0, paused: 0 },
  registrants: { registering: 0, active: 1, inactive: 0 },
  replicasMissing: 3,
  waitingForRoom: 1,
  log: {
    entries: 40,
    bytes: 9_000,
    snapshotBytes: 700,
    termChanges: 2,
    commitTimes: new Histogram().value(),
    moves: { planned: 4, unplanned: 1 },
  },
};

const timeoutsView = {
  profile: 'lan',
  isInLog: false,
  electionMsMin: 600,
  electionMsMax: 1_200,
  probeTimeoutMs: 400,
  hostSilentMs: 5_000,
  autonomyAfterMs: 2_000,
  patience: 1,
} as const;

const keysView = { network: [], signing: [], due: undefined, behind: [] };

export type ServeOptions = Partial<ServerInit> & { tokenPublicKeyPem?: string };

const restoreStatus = () => ({ cluster: 'c1', restore: undefined, contents: undefined });

/** A new module needs no answers here: its tests can use a simulated cluster. */
const defaults: Answers & Required<Omit<Answers, ModuleOperation['type']>> = {
  restoreAgents: ({ agents }) => ({ awaited: agents.map(({ name }) => name) }),
  restoreState: ({ total }) => ({ next: total, isStored: true }),
  restoreBegin: restoreStatus,
  restoreRecords: restoreStatus,
  restoreEnd: restoreStatus,
  restoreAccess: restoreStatus,
  restoreResume: restoreStatus,
  restoreAbandon: restoreStatus,
  restoreTies: restoreStatus,
  restoreStatus,
  ...siteAnswers,
  backupSchedule: () => ({ cluster: 'c1' }),
  setBackupSchedule: ({ schedule }) => ({
    cluster: 'c1',
    backups: schedule && { schedule, setMs: 0, doneThroughMs: 0, wholeMs: 0 },
  }),
  recordBackup: () => ({ cluster: 'c1' }),
  ...cutOf([new Uint8Array(4)]),
  backupStep: () => ({ start: 's1', index: 9, steps: [] }),
  backupEnd: () => ({}),
  webhookNext: () => ({ cluster: 'c1', events: [] }),
  reportEvent: ({ event }) => ({ event }),
  lead: ({ node }) => ({ node, from: nodeView(1).id }),
  status: () => ({
    cluster: 'c1',
    mode: 'quorum',
    self: nodeView(1).id,
    leader,
    nodes: [nodeView(1), nodeView(2), nodeView(3)],
    agents: [agentView('counter')],
    index: 42,
  }),
  counts: () => counts,
  nodes: () => [nodeView(1), nodeView(2), nodeView(3)],
  agents: () => [agentView('counter')],
  agent: ({ agent }) => agentView(agent),
  deploy: ({ name, agentType, count }) => {
    const base = name ?? agentType;
    return {
      agents: count === 1 ? [agentView(base)] : Array.from({ length: count }, (_, i) => agentView(`${base}-${i + 1}`)),
    };
  },
  upgrade: () => ({ type: agentTypeView({ rollout: rolloutView() }) }),
  cancelUpgrade: () => ({
    type: agentTypeView({ rollout: rolloutView({ phase: 'back', reason: 'an operator cancelled it' }) }),
  }),
  agentTypes: () => [agentTypeView()],
  agentType: ({ agentType }) => agentTypeView({ type: agentType }),
  delete: ({ agent }) => ({ agent }),
  explain: ({ agent }) => explanationView(agent),
  groups: () => [groupViewOf('clicks')],
  group: ({ group }) => groupViewOf(group),
  setGroup: ({ group, agentType, replicas }) => ({ group: groupViewOf(group, { agentType, replicas }) }),
  scaleGroup: ({ group, replicas }) => ({ group: groupViewOf(group, { replicas }) }),
  deleteGroup: ({ group }) => ({ group }),
  compareCode: ({ agentType }) => ({ type: agentType, known: true, same: true }),
  tasks: ({ agent }) => ({
    agent,
    running: { task: 'now', forMs: 12 },
    waiting: 2,
    first: [
      { task: 'later', priority: 5, key: '' },
      { task: 'behind', priority: 5, key: 'k', door: 'n2', doorName: 'node-2' },
    ],
    setAside: [{ task: 'poison', tries: 3, reason: 'its thread ended with code 1', bytes: 17 }],
    meanTaskMs: 1.5,
  }),
  doorTasks: ({ agent }) => ({ agent, waiting: 0, first: [] }),
  taskCancel: ({ agent, task }) => ({ agent, task, was: 'waiting' }),
  migrate: ({ agent, target }) => ({ agent: agentView(agent, { host: target }) }),
  recoverAgent: ({ agent, from = 'n1', epoch, sequence }) => ({
    agent,
    from,
    epoch,
    sequence,
    missing: ['n2', 'n3'],
    lost: 2,
    text: '2 acknowledged steps are known to be lost',
  }),
  siteMove: ({ agent, site }) => {
    const move = { id: 9, site: site ?? 'eu-1', phase: 'done', sinceMs: 1_000, reason: undefined } as const;
    const at = site === undefined ? {} : { site: { name: site, cutSinceMs: undefined } };
    return { agent: agentView(agent, { ...at, siteMove: { ...move, direction: site === undefined ? 'in' : 'out' } }) };
  },
  sealedStep: () => ({ epoch: 1, sequence: 0, receivers: [] }),
  sealedPiece: () => ({ total: 0, bytes: new Uint8Array(0) }),
  cancelMigration: ({ agent }) => ({ agent: agentView(agent) }),
  setTopics: ({ agent, topics }) => ({ agent: agentView(agent, { topics }) }),
  drain: ({ node, deadlineMs }) => ({
    node: nodeView(3, { id: node, status: 'draining', drain: drainView({ deadlineMs }) }),
  }),
  plan: () => ({
    version: 42,
    moves: [
      { agent: 'counter', from: nodeView(3).id, to: nodeView(1).id, reason: 'as it is', bytes: 2_048, pauseMs: 50 },
    ],
    unplaced: [],
    cut: undefined,
    copies: { states: 2, bytes: 2_048, unknown: 1 },
    voters: undefined,
    nodes: [1, 2, 3].map((n) => ({
      node: nodeView(n).id,
      name: `node-${n}`,
      before: { agents: 1, full: 10 },
      after: { agents: [0, 2, 1, 0][n] ?? 0, full: [0, 20, 10, 0][n] ?? 0 },
    })),
  }),
  applyPlan: ({ moves }) => ({ index: 43, moves: moves.length }),
  undrain: ({ node }) => ({ node: nodeView(3, { id: node }) }),
  invite: ({ invitation: { secretHash: _hash, clusterKey: _key, ...invitation }, validMs }) => ({
    ...invitationView,
    ...invitation,
    expiresMs: validMs,
  }),
  invitations: () => [invitationView],
  invitationKey: () => ({ cluster: 'c1', clusterKey: undefined, nowMs: 0 }),
  withdrawInvitation: ({ id }) => ({ ...invitationView, id, status: 'withdrawn' }),
  removeNode: ({ node, removedBy }) => ({ node, name: 'node-3', removedBy, removedMs: 1_000 }),
  redeemInvitation: () => ({ invitedBy: 'operator', mayVote: true }),
  audit: () => ({ entries: [], gapThrough: 0 }),
  rebalance: () => rebalanceView(),
  settling: () => ({ waitsFor: '' }),
  secrets: () => [],
  putSecret: ({ secret: { name, agentType } }) => [
    { name, agentType, changedMs: 1_000, isForProvider: false, isLost: false },
  ],
  deleteSecret: () => [],
  shareSecretKey: () => ({}),
  providers: () => [],
  setProvider: ({ provider }) => [provider],
  deleteProvider: () => [],
  usage: () => [],
  reportUsage: () => ({}),
  borrow: () => ({ waitMs: 1_000 }),
  accounts: () => [],
  addAccount: ({ account }) => [{ ...account, changedMs: 1_000 }],
  setAccountPassword: () => [],
  removeAccount: () => [],
  register: ({ registration, owner }) => registrantView({ ...registration, owner, state: 'registering' }),
  heartbeat: ({ registrant, score, load }) => registrantView({ id: registrant, score, load }),
  deregister: ({ registrant }) => ({ registrant }),
  registrants: () => [registrantView()],
  registrantNetworks: () => [],
  announceNetworks: ({ node }) => ({ node }),
  reportReach: ({ registrant }) => ({ registrant }),
  keys: () => keysView,
  rotateKey: () => keysView,
  retireKeys: () => keysView,
  tokens: () => [],
  listToken: ({ token }) => [token],
  revokeToken: () => [],
  timeouts: () => timeoutsView,
  setTimeouts: ({ profile }) => ({ ...timeoutsView, profile }),
  orderRebalance: ({ wish }) =>
    rebalanceView(wish === 'suspend' ? { phase: 'suspended', text: 'suspended by an operator' } : {}),
  task: ({ agent, task }) => ({ agent, task, value: new TextEncoder().encode('{"totalCount":3}') }),
  state: ({ agent }) => ({ agent, epoch: 12, sequence: 5, state: new TextEncoder().encode('{"totalCount":3}') }),
  history: ({ agent }) => ({
    agent,
    hostName: 'node-2',
    begins: 'arrival',
    steps: [
      { epoch: 12, sequence: 5, task: 'order-5', atMs: 2_000, bytes: 16, state: toBytes('{"totalCount":3}') },
      { epoch: 9, sequence: 4, task: '', atMs: 1_000, bytes: 16, state: toBytes('{"totalCount":2}') },
    ],
  }),
  output: ({ agent }) => ({ agent, hostName: 'node-2', begins: 'creation', lines: [{ atMs: 1_000, text: 'ready' }] }),
  unfinishedWork: () => ({ runs: 0, approvals: 0, tasks: 0, messages: 0, forks: 0 }),
  mailbox: ({ agent }) => ({
    agent,
    hostName: 'node-2',
    mailbox: encodeMailbox({
      letters: [{ id: '~m:c:7-4-0-0', sequence: 4, to: 'ledger', task: { credit: 5 }, priority: 5, key: agent }],
      timers: [{ name: 'close', id: '~t:c:7-4-0', atMs: 60_000, task: { close: true } }],
    }),
    deliveries: ['sent'],
  }),
  fork: ({ agent, fork, number }) => {
    const bytes = new TextEncoder().encode('{"totalCount":3}');
    const message = {
      id: '~m:c:7~b1.7-4-0-0',
      sequence: 4,
      to: 'ledger',
      task: { credit: 5 },
      priority: 5,
      key: agent,
    };
    const timer = { name: 'close', id: '~t:c:7~b1.7-4-0', atMs: 60_000, task: { close: true } };
    const wanted = { letters: [message, { ...message, reply: { order: 1 } }], timers: [timer], takenBack: ['open'] };
    return { agent, fork, number, base: bytes, state: bytes, ...wanted, branch: branchEntry(fork, number) };
  },
  forkDelete: ({ agent, fork }) => ({ agent, fork }),
  inboxes: () => ({ inboxes: [], subscribers: [] }),
  blobRoots: () => ({ blobs: [], agents: [] }),
  nodeCodeTypes: () => [],
  query: () => new Uint8Array(),
  noteRun: ({ note }) => ({ key: note.key }),
  nextStep: ({ agent }) => ({ agent }),
  nodeCall: () => ({ status: 200, headers: {}, body: toBytes('[]') }),
  kvPut: ({ key }) => ({ key, index: 43 }),
  kvDelete: ({ key }) => ({ key, index: 44, deleted: true }),
  kvGet: ({ key }) => ({ key, value: new TextEncoder().encode('blue'), index: 43 }),
  kvList: ({ prefix }) => ({ keys: [{ key: `${prefix}a`, index: 43, bytes: 4 }] }),
};

/** The same at each request, so that answers can be compared. */
const metrics = [
  ...new HostMetrics().all({ openRequests: 0, connections: 0, agents: { cpuMs: 0, residentBytes: 0 } }),
  ...backlogMetrics({ size: 5, oldestMs: 0 }, 1_500),
  ...new WebhookSender({} as WebhookSenderInit).metrics(),
];

/** A node behind the API that records its requests and gives the test's answers; everything else is real. */
export class FakeNode {
  readonly asked: Operation[] = [];
  /** The requester of each operation in `asked`. */
  readonly requesters: (string | undefined)[] = [];
  readonly reports = new ReportLog();
  readonly logged: string[] = [];
  readonly blobs = new MemoryBlobs();
  leader: LeaderView | undefined = leader;
  logVersion = 1;
  readiness = { ready: true, reason: '' };
  answers: Answers = {};
  /** The progress that every task reports, as JSON; undefined values are lost. */
  says: (string | undefined)[] = [];

  serve(options: ServeOptions = {}) {
    return createServer(this.services(options));
  }

  services({ tokenPublicKeyPem = publicKeyPem, ...changes }: ServeOptions = {}): ServerInit {
    return {
      nodeName: 'node-1',
      ask: (operation, progress, _trace, requester) => {
        this.requesters.push(requester);
        for (const [i, said] of this.says.entries())
          if (said !== undefined) progress?.(i + 1, new TextEncoder().encode(said));
        return this.#answer(operation);
      },
      callContainer: async () => ({ status: 200, headers: {}, body: new Uint8Array(0) }),
      siteTransport: fakeTransport,
      blobs: this.blobs,
      sealSecret: async (name, value) => ({ ...name, sealed: btoa(`${value.length}`), key: { id: 'k1', copies: [] } }),
      isRevoked: (id) => id === 'revoked',
      backups: async () =>
        createNodeBackups({
          ask: (operation) => this.#answer(operation),
          keyFiles: () => ({ networkKey: undefined, tokenPublicKeysPem: tokenPublicKeyPem }),
          release: '0.1.0',
          secretsFile: undefined,
          warn: () => undefined,
        }),
      schedules: () => import('../../node/features/flows/model/schedule.ts'),
      protocols: {
        a2a: () => import('../../node/features/protocols/http/a2a.ts'),
        mcp: () => import('../../node/features/protocols/http/mcp.ts'),
      },
      reports: this.reports,
      ready: () => this.readiness,
      metrics: () => metrics,
      leader: () => this.leader,
      logVersion: () => this.logVersion,
      self: nodeView(1).id,
      keys: {
        tokenKeysPem: () => tokenPublicKeyPem,
        ticketKeys: () => [new Uint8Array(32).fill(7)],
        currentKeys: () => ({ networkKey: undefined, tokenPublicKeysPem: tokenPublicKeyPem }),
        networkGeneration: 0,
        origin: 'f'.repeat(64),
      },
      builtinTypes: new Map([['counter', 'export default { builtin: true };']]),
      log: (text, details) => void this.logged.push(JSON.stringify({ text, ...details })),
      ...changes,
    };
  }

  async #answer(operation: Operation): Promise<Outcome> {
    const reason = operations.validate(operation);
    if (reason !== undefined) return { ok: false, error: toErrorBody(errors.bodyMalformed({ reason })) };
    this.asked.push(operation);
    const answer = (this.answers[operation.type] ?? defaults[operation.type]) as (o: Operation) => unknown;
    const result = await answer(operation);
    if (result instanceof Error) return { ok: false, error: toErrorBody(result) };
    return { ok: true, result: result as Results[OperationType], asOf: { index: 42, ageMs: 7 } };
  }

  report(index: number, kind = 'agentPlaced', details: Record<string, unknown> = {}): void {
    this.reports.append({ index, atMs: 1_700_000_000_000 + index, kind, text: `${kind} at ${index}`, details });
  }
}
