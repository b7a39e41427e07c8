import { formerlyMax } from '../../../agents/model/restored-agent.ts';
import { followsMax } from '../../../agents/model/rollout.ts';
import { agentOperations } from '../../../agents/operations/agents.ts';
import { groupOperations } from '../../../agents/operations/groups.ts';
import { type Check, isId, isIndex, isText } from '../../../kernel/interface/operation-check.ts';
import { isTimeoutProfile, limits } from '../../../kernel/model/settings.ts';
import type { Registry } from '../../../kernel/registry.ts';
import { type Fields, isListOf, isObject } from '../../../lib/json.ts';
import { auditTextLengthMax } from '../../observability/audit-trail.ts';
import { restoreLimits } from '../limits.ts';
import type { KernelRecord } from './restore.ts';

/** The fields of a valid deployment, so that its check can judge one part of a declaration at a time. */
const deployment = { agentType: 'any', count: 1, strategy: '', holders: 1, capabilities: [] };

/** Checks a `RestoredCode` from outside. */
export function checkCode(code: unknown): string | undefined {
  if (!isObject(code) || !isId(code.type) || !isIndex(code.version) || code.version === 0) return 'code';
  const { source, interpreter, container, remote, isolation, follows = [] } = code;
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
  });
}

/** Checks a `RestoredAgent` from outside. */
export function checkRestoredAgent({ name, remote, step, formerly, marks = {}, ...spec }: Fields): string | undefined {
  if (!isId(name)) return 'name';
  if (step !== undefined && !(isObject(step) && isIndex(step.epoch) && isIndex(step.sequence))) return 'step';
  if (!isListOf(formerly, formerlyMax, isIndex)) return 'list of earlier incarnations';
  if (!isObject(marks) || (remote !== undefined && !isObject(remote))) return 'agent';
  const { group, pause = 'original' } = marks;
  if (pause !== 'original' && pause !== 'copy') return 'pause';
  if (group !== undefined && !(isObject(group) && isId(group.name) && isIndex(group.since))) return 'group';
  const { agentType, count } = deployment;
  return (
    agentOperations.deploy.check({ ...spec, agentType, count }) ??
    (remote && agentOperations.deploy.check({ ...deployment, ...remote }))
  );
}

export const firstProblem = (list: unknown, what: string, check: Check): string | undefined => {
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

export function checkRecord(record: Fields, modules: Registry): string | undefined {
  const { kind } = record;
  const ofModule = modules.ofRecord(kind)?.records.get(kind);
  if (ofModule !== undefined) return ofModule(record);
  return Object.hasOwn(recordChecks, String(kind)) ? recordChecks[kind as 'code'](record) : 'kind of record';
}

/** Only modules whose records may grant access take part in `restoreAccess`. */
export const checkAccessRecord = (record: Fields, modules: Registry): string | undefined =>
  modules.ofRecord(record['kind'])?.backup.merge?.grantsAccess === undefined
    ? 'kind of record'
    : checkRecord(record, modules);
