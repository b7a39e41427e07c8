import { type Static, Type } from 'typebox';
import { formerlyMax, type RestoredAgent, type RestoredCode } from '../../agents/model/restored-agent.ts';
import { followsMax } from '../../agents/model/rollout.ts';
import { agentOperations } from '../../agents/operations/agents.ts';
import { consent, TtlMs } from '../../agents/operations/fields.ts';
import { groupOperations } from '../../agents/operations/groups.ts';
import type { TypeIn } from '../../kernel/declared.ts';
import { type Check, isId, isIndex, isText } from '../../kernel/interface/checks.ts';
import { publicKeyPattern, retiredKeysMax } from '../../kernel/model/keys.ts';
import { isTimeoutProfile, limits } from '../../kernel/model/settings.ts';
import { defineOperation } from '../../kernel/operation.ts';
import type { Registry } from '../../kernel/registry.ts';
import {
  between,
  bytes,
  checkedBy,
  described,
  flag,
  Id,
  list,
  number,
  optional,
  text,
  textUpTo,
  typed,
  whole,
} from '../../kernel/schema.ts';
import { type Fields, isListOf, isObject } from '../../lib/json.ts';
import { auditTextLengthMax } from '../observability/audit-trail.ts';
import { type Cut, type CutAnswer, type CutOptions, cutSteps } from './cut/cut.ts';
import { restoreLimits, scheduleLimits } from './limits.ts';
import type { KernelRecord, RestoredRecord } from './restore/restore.ts';
import type { BackupSchedule, ScheduledBackups } from './state.ts';

/** A valid deployment, so that `deploy.check` can validate a part of one. */
const deployment = { agentType: 'any', count: 1, strategy: '', holders: 1, capabilities: [] };

/** Checks a `RestoredCode` from outside. */
export function checkCode(code: unknown): string | undefined {
  if (!isObject(code) || !isId(code.type) || !isIndex(code.version) || code.version === 0) return 'code';
  const { source, interpreter, container, remote, isolation, idsKeptMs, follows = [] } = code;
  const isHash = (hash: unknown): boolean => typeof hash === 'string' && /^[0-9a-f]{16}$/.test(hash);
  if (!Array.isArray(follows) || follows.length > followsMax || !follows.every(isHash)) return 'order of versions';
  if (typeof source !== 'string') return 'source';
  const hasSource = source !== '' || (container ?? remote) === undefined;
  return agentOperations.deploy.check({
    ...deployment,
    ...(hasSource && { source }),
    interpreter,
    container,
    remote,
    isolation,
    idsKeptMs,
  });
}

/** Checks a `RestoredAgent` from outside. */
export function checkRestoredAgent({ name, remote, step, formerly, marks = {}, ...spec }: Fields): string | undefined {
  if (!isId(name)) return 'name';
  if (step !== undefined && !(isObject(step) && isIndex(step.epoch) && isIndex(step.sequence))) return 'step';
  if (!isListOf(formerly, formerlyMax, isIndex)) return 'list of earlier incarnations';
  if (!isObject(marks) || (remote !== undefined && !isObject(remote))) return 'agent';
  const { group, retiredAt = 0, pause = 'original' } = marks;
  if (!isIndex(retiredAt)) return 'retirement';
  if (pause !== 'original' && pause !== 'copy') return 'pause';
  if (group !== undefined && !(isObject(group) && isId(group.name) && isIndex(group.since))) return 'group';
  const { agentType, count } = deployment;
  return (
    agentOperations.deploy.check({ ...spec, agentType, count }) ??
    (remote && agentOperations.deploy.check({ ...deployment, ...remote }))
  );
}

const firstProblem = (list: unknown, what: string, check: Check): string | undefined => {
  if (!isListOf(list, restoreLimits.recordsMax, isObject)) return `${what}: at most ${restoreLimits.recordsMax}`;
  return (list as Fields[]).map(check).find((problem) => problem !== undefined);
};

const recordChecks: Record<KernelRecord['kind'], Check> = {
  code: ({ code, numbers = {} }) =>
    isObject(numbers) && Object.values(numbers).every((one) => isIndex(one ?? 0)) ? checkCode(code) : 'version',
  group: ({ group }) => (isObject(group) && isIndex(group.since) ? groupOperations.setGroup.check(group) : 'group'),
  request: ({ request, agents, contentHash = 0 }) =>
    isText(request, 256) && isListOf(agents, limits.deployCountMax, isId) && isIndex(contentHash)
      ? undefined
      : 'request',
  change({ change }) {
    if (!isObject(change) || !isIndex(change.index) || typeof change.atMs !== 'number') return 'change';
    const { kind, text, requester } = change;
    return isId(kind) && isText(text, auditTextLengthMax) && isText(requester, 1_024) ? undefined : 'change';
  },
  rebalance: ({ suspended }) => (typeof suspended === 'boolean' ? undefined : 'order'),
  timeouts: ({ profile }) => (isTimeoutProfile(profile) ? undefined : 'timeout profile'),
};

function checkRecord(record: Fields, modules: Registry): string | undefined {
  const { kind } = record;
  const ofModule = modules.ofRecord(kind)?.records.get(kind);
  if (ofModule !== undefined) return ofModule(record);
  return Object.hasOwn(recordChecks, String(kind)) ? recordChecks[kind as 'code'](record) : 'kind of record';
}

/** Only modules whose records may grant access take part in `restoreAccess`. */
const checkAccessRecord = (record: Fields, modules: Registry): string | undefined =>
  modules.ofRecord(record['kind'])?.backup.merge?.grantsAccess === undefined
    ? 'kind of record'
    : checkRecord(record, modules);

const Text = textUpTo(scheduleLimits.textLengthMax);

/** The key at which a piece of rows begins. */
export const PieceStart = Type.String({ maxLength: 16 * 1024, pattern: '^[\\x00-\\xff]*$' });

/** Taking a backup; `cut/` has the protocol. `backup` is the id of a `Cut`. */
const cutOperations = {
  backupBegin: defineOperation({
    kind: 'call',
    runsOn: 'self',
    input: { partial: flag(), hasLinkKeys: optional(flag()), ttlMs: TtlMs },
    output: typed<Cut>(),
  }),
  backupEnd: defineOperation({ kind: 'call', runsOn: 'self', input: { backup: Text }, output: Type.Object({}) }),
  /** From the coordinator to each member. `agents` is for `release`. `index`: the coordinator's when the attempt began. */
  backupStep: defineOperation({
    kind: 'call',
    runsOn: 'target',
    input: {
      node: Id,
      backup: Text,
      step: Type.Enum([...cutSteps]),
      agents: Type.Array(Id),
      index: whole(),
      ttlMs: TtlMs,
    },
    output: typed<CutAnswer>(),
  }),
  /** The piece of an agent's pinned rows that begins at the key `from`. */
  backupPiece: defineOperation({
    kind: 'call',
    runsOn: 'target',
    isUrgent: true,
    input: { node: Id, backup: Text, agent: Id, from: PieceStart },
    output: typed<Uint8Array>(),
  }),
};

const Schedule = Type.Object({
  when: Type.Union([
    Type.Object({ cron: Text, timeZone: Text }),
    Type.Object({ everyMs: between(scheduleLimits.everyMsMin, 2 ** 45) }, { additionalProperties: false }),
  ]),
  to: Text,
  keep: between(1, scheduleLimits.keepMax),
  encrypt: flag(),
  partial: flag(),
});

const ScheduleView = typed<{ cluster: string; backups?: ScheduledBackups | undefined }>();

const scheduleOperations = {
  backupSchedule: defineOperation({ kind: 'query', runsOn: 'self', input: {}, output: ScheduleView }),
  /** Without a schedule, scheduled backups end. */
  setBackupSchedule: defineOperation({
    kind: 'command',
    input: { schedule: optional(Schedule) },
    output: ScheduleView,
  }),
  /** The outcome of the backup that was due at `dueMs`, by the schedule that was set at `setMs`. */
  recordBackup: defineOperation({
    kind: 'command',
    input: {
      setMs: whole(),
      dueMs: whole(),
      outcome: Type.Union([
        Type.Object(
          { name: Text, bytes: whole(), takenMs: whole(), missing: whole() },
          { additionalProperties: false },
        ),
        Type.Object({ reason: Text }),
      ]),
    },
    output: ScheduleView,
  }),
};

const Status = Type.Object(
  {
    cluster: text(),
    contents: optional(text('what keeps the cluster from being empty')),
    restore: optional(
      Type.Object(
        {
          id: text('of the backup'),
          cluster: text('of the backup'),
          takenMs: number(),
          isDone: flag('`false`: the restored agents wait for the end'),
          isPaused: flag('nothing runs until the restore is resumed'),
          isAbandoned: flag('its agents are being deleted'),
        },
        { description: 'the last restore of a whole cluster' },
      ),
    ),
    agent: optional(
      Type.Object(
        {
          created: number('log index of its creation'),
          origin: optional(text('the id under which it was restored')),
          isArriving: flag('it waits for its checkpoint, or for the end of the restore'),
          isPaused: flag('it was restored by itself, and is not resumed yet'),
        },
        { description: 'the agent that the query names' },
      ),
    ),
  },
  { title: 'Restore' },
);
export type RestoreStatus = Static<typeof Status>;

const PublicKeys = Type.Array(Type.String({ pattern: publicKeyPattern.source }), { maxItems: retiredKeysMax });
/** Their checks depend on the program's modules, so they are in each operation's `rule`. */
const records = typed<RestoredRecord[]>();

/** The size of the rows that will follow: of the largest agent, of all agents, and of all their replicas. */
const RowSizes = Type.Object({ largestBytes: whole(), bytes: whole(), replicaBytes: whole() });
export type RowSizes = Static<typeof RowSizes>;

const endOfPause = () =>
  defineOperation({
    kind: 'command',
    input: { id: Id, name: optional(Id), created: optional(whole()) },
    rule: ({ name, created }) => (name !== undefined && created === undefined ? 'id or agent' : undefined),
    output: Status,
  });

/** The steps of `conclave restore`, each of which may be repeated. `restore/restore.ts` explains their commands. */
const restoreSteps = {
  /** Begins the restore of a whole cluster, or continues it. Unused types are evicted to make room for `types`. */
  restoreBegin: defineOperation({
    kind: 'command',
    input: {
      source: Type.Object({ id: Id, cluster: Id, index: whole(), takenMs: whole() }),
      // One more for the archive of the audit trail, which is beyond the limit.
      types: optional(Type.Array(Id, { maxItems: limits.typesMax + 1 })),
      sizes: optional(RowSizes),
    },
    output: Status,
  }),
  restoreRecords: defineOperation({
    kind: 'command',
    input: { id: Id, batch: whole(), records },
    rule: (input, modules) => firstProblem(input.records, 'records', (record) => checkRecord(record, modules)),
    output: Status,
  }),
  /** Creates the records of agents, which are placed once `restoreState` has brought their rows. */
  restoreAgents: defineOperation({
    kind: 'command',
    input: {
      id: Id,
      above: whole(),
      replaces: optional(whole()),
      sizes: optional(RowSizes),
      ...consent,
      code: checkedBy<RestoredCode>(checkCode),
      agents: checkedBy<RestoredAgent[]>((agents) => firstProblem(agents, 'agents', checkRestoredAgent)),
    },
    output: Type.Object({ awaited: list(text(), 'the agents of this step whose checkpoints are due') }),
  }),
  /** Lets the leader place the restored agents, which stay paused. */
  restoreEnd: defineOperation({ kind: 'command', input: { id: Id }, output: Status }),
  /** Lets accounts of the old cluster log in and, with `keys`, its tokens count. */
  restoreAccess: defineOperation({
    kind: 'command',
    input: { id: Id, records, keys: optional(Type.Object({ verifying: PublicKeys, retired: PublicKeys })) },
    rule: (input, modules) => firstProblem(input.records, 'records', (record) => checkAccessRecord(record, modules)),
    output: Status,
  }),
  restoreResume: endOfPause(),
  /** Deletes what is restored and still paused. */
  restoreAbandon: endOfPause(),
};

export type RestoreStepType = keyof typeof restoreSteps;
export const restoreStepTypes = Object.keys(restoreSteps) as RestoreStepType[];

export const operations = {
  ...cutOperations,
  ...scheduleOperations,
  ...restoreSteps,
  /** A piece of an agent's rows. One that does not begin at `next` is ignored, and no bytes only ask for the progress. */
  restoreState: defineOperation({
    kind: 'call',
    input: { agent: Id, id: Id, piece: bytes(restoreLimits.pieceBytesMax) },
    output: Type.Object({
      next: text('the key at which the next piece begins; empty again after a change of the leader'),
      copiedBytes: number("after the last piece, how much the agent's holders have copied"),
      isStored: flag("a majority of the agent's holders has the rows"),
    }),
  }),
  restoreStatus: defineOperation({
    kind: 'query',
    input: { name: optional(described(Id, 'name of an agent')) },
    output: Status,
    route: {
      method: 'GET',
      url: '/api/v1/cluster/restore',
      role: 'admin',
      summary: 'Tells whether the cluster is empty, and how far a restore is',
      query: ['name'],
      names: { name: 'agent', isDone: 'done', isPaused: 'paused', isAbandoned: 'abandoned', isArriving: 'arriving' },
    },
  }),
};

export type Input<T extends keyof typeof operations> = TypeIn<(typeof operations)[T], 'input'>;
export type Output<T extends keyof typeof operations> = TypeIn<(typeof operations)[T], 'output'>;

/** A backup in a store, as the HTTP API and the command line print it. */
export interface BackupJson {
  location: string;
  cluster: string;
  due_ms: number;
  bytes: number;
  partial: boolean;
}

/** What the routes need besides operations. The host has it, in a bundle that is loaded at its first use. */
export interface BackupService {
  /** The bytes of a plain backup. If the cluster refuses, the first step throws an error with that refusal as `body`. */
  take(options: CutOptions): AsyncGenerator<Uint8Array>;
  /** Rejects if the times of a schedule make no sense, or this node could not store a backup by it. */
  check(schedule: BackupSchedule): Promise<void>;
  /** The backups in a store, as this node sees it. */
  list(store: string): Promise<BackupJson[]>;
  /** When the next backup is due, ms since 1970; undefined if never. */
  dueMs(backups: ScheduledBackups): number | undefined;
}
