import type { DeletionConsent } from '../../agents/model/branch.ts';
import { groupOperations } from '../../agents/operations/groups.ts';
import { auditTextLengthMax } from '../../features/observability/audit-trail.ts';
import type { ModuleRecord } from '../../kernel/declared.ts';
import {
  type Check,
  checkConsent,
  checkConsistency,
  isId,
  isIndex,
  isText,
} from '../../kernel/interface/operation-check.ts';
import { publicKeyPattern, retiredKeysMax } from '../../kernel/model/keys.ts';
import { isTimeoutProfile, limits } from '../../kernel/model/settings.ts';
import type { Registry } from '../../kernel/registry.ts';
import { type Fields, isListOf, isObject } from '../../lib/json.ts';
import {
  type AgentsRestoration,
  type ClusterRestore,
  type RestoredKeys,
  type RestoredRecord,
  type RestoreSource,
  type RestoreTarget,
  restoreLimits,
} from './restore/restore.ts';
import { checkCode, checkRestoredAgent } from './restore/restored-checks.ts';

export type RestoreOperation =
  /** Creates the records of agents, which are placed once `restoreState` has brought their checkpoints. */
  | ({ type: 'restoreAgents' } & AgentsRestoration & DeletionConsent)
  /** A part of the wire's `Checkpoint` of an agent, which has `total` bytes. An empty part only asks for the progress. */
  | { type: 'restoreState'; agent: string; id: string; offset: number; total: number; bytes: Uint8Array }
  /** Begins the restore of a whole cluster, or resumes it. `types`: the names of the backup's types, for which room is made. */
  | { type: 'restoreBegin'; source: RestoreSource; types?: string[] | undefined }
  | { type: 'restoreRecords'; id: string; batch: number; records: RestoredRecord[] }
  /** Lets the leader place the restored agents, which stay paused. */
  | { type: 'restoreEnd'; id: string }
  /** Lets accounts of the old cluster log in and, with `keys`, its tokens count. */
  | { type: 'restoreAccess'; id: string; records: RestoredRecord[]; keys?: RestoredKeys | undefined }
  /** Ends the pause. */
  | ({ type: 'restoreResume' } & RestoreTarget)
  /** Deletes what is restored and still paused. */
  | ({ type: 'restoreAbandon' } & RestoreTarget)
  /** With `name`, also says what has that name. */
  | { type: 'restoreStatus'; name?: string | undefined; consistency: 'linearizable' };

export interface RestoreStatus {
  cluster: string;
  restore: Omit<ClusterRestore, 'brought'> | undefined;
  /** What keeps the cluster from being empty, in words; undefined if it is empty. */
  contents: string | undefined;
  /** `origin`: the id under which the agent was restored. */
  agent?: { created: number; origin: string | undefined; isArriving: boolean; isPaused: boolean } | undefined;
}

export interface RestoreResults {
  /** `awaited`: the agents whose checkpoints the cluster does not have yet. */
  restoreAgents: { awaited: string[] };
  /** `next`: the offset at which the sender continues. */
  restoreState: { next: number; isStored: boolean };
  restoreBegin: RestoreStatus;
  restoreRecords: RestoreStatus;
  restoreEnd: RestoreStatus;
  restoreAccess: RestoreStatus;
  restoreResume: RestoreStatus;
  restoreAbandon: RestoreStatus;
  restoreStatus: RestoreStatus;
}

const firstProblem = (list: unknown, what: string, check: Check): string | undefined => {
  if (!isListOf(list, restoreLimits.recordsMax, isObject)) return `${what}: at most ${restoreLimits.recordsMax}`;
  return (list as Fields[]).map(check).find((problem) => problem !== undefined);
};

const recordChecks: Record<Exclude<RestoredRecord, ModuleRecord>['kind'], Check> = {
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

const byKind =
  (checks: Record<string, Check>): Check =>
  (f) =>
    Object.hasOwn(checks, String(f.kind)) ? checks[String(f.kind)]?.(f) : 'kind of record';

const arePublicKeys = (keys: unknown): boolean =>
  isListOf(keys, retiredKeysMax, (key) => typeof key === 'string' && publicKeyPattern.test(key));

const checkTarget: Check = ({ id, name, created }) =>
  isId(id) && (name === undefined || (isId(name) && isIndex(created))) ? undefined : 'id or agent';

export const restoreChecks = {
  restoreAgents(f) {
    if (!isId(f.id)) return 'id';
    if (!isIndex(f.above)) return 'epoch';
    if (!isIndex(f.replaces ?? 0)) return 'index of the replaced agent';
    return checkConsent(f) ?? checkCode(f.code) ?? firstProblem(f.agents, 'agents', checkRestoredAgent);
  },
  restoreState({ agent, id, offset, total, bytes }) {
    const { partBytesMax, checkpointBytesMax } = restoreLimits;
    if (!isId(agent) || !isId(id)) return 'agent or id';
    if (!isIndex(total) || Number(total) > checkpointBytesMax) return `total: at most ${checkpointBytesMax} bytes`;
    if (!(bytes instanceof Uint8Array) || bytes.byteLength > partBytesMax) return `part: at most ${partBytesMax} bytes`;
    return isIndex(offset) && Number(offset) + bytes.byteLength <= Number(total) ? undefined : 'offset';
  },
  restoreBegin({ source: s, types = [] }) {
    if (!isListOf(types, limits.typesMax, isId)) return 'types';
    return isObject(s) && isId(s.id) && isId(s.cluster) && isIndex(s.index) && isIndex(s.takenMs)
      ? undefined
      : 'source';
  },
  restoreRecords({ id, batch, records }, modules) {
    const check: Check = (f) => (modules.ofRecord(f.kind)?.records.get(f.kind) ?? byKind(recordChecks))(f);
    return isId(id) && isIndex(batch) ? firstProblem(records, 'records', check) : 'id';
  },
  restoreEnd: ({ id }) => (isId(id) ? undefined : 'id'),
  restoreAccess({ id, records, keys = { verifying: [], retired: [] } }, modules) {
    if (!isId(id)) return 'id';
    if (!isObject(keys) || !arePublicKeys(keys.verifying) || !arePublicKeys(keys.retired)) return 'keys';
    return firstProblem(records, 'records', (f) => {
      const module = modules.ofRecord(f.kind);
      return module?.backup.merge?.grantsAccess === undefined ? 'kind of record' : module.records.get(f.kind)?.(f);
    });
  },
  restoreResume: checkTarget,
  restoreAbandon: checkTarget,
  restoreStatus: (f) => (f.name === undefined || isId(f.name) ? checkConsistency(f) : 'name'),
} satisfies Record<RestoreOperation['type'], (fields: Fields, modules: Registry) => string | undefined>;
