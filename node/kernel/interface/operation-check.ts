import { isCapability } from '../../../strategies/capability.ts';
import { type Isolation, isolations, type Partition, partitions } from '../../agents/model/agent-spec.ts';
import { interpreterPattern, whatIsWrongWithContainer } from '../../agents/model/agent-type.ts';
import { deletionLimits } from '../../agents/model/branch.ts';
import { whatIsWrongWithConstraints } from '../../agents/model/constraints.ts';
import { type RebalanceWish, rebalanceWishes } from '../../agents/model/migration.ts';
import { plannedMax } from '../../agents/model/plan.ts';
import { configBytesMax } from '../../agents/model/remote-spec.ts';
import { whyManaged, whyReserved } from '../../agents/model/system-types.ts';
import { auditLimits } from '../../core/model/access/audit.ts';
import { invitationLimits } from '../../core/model/access/invitation.ts';
import { type Fields, isListOf, isObject, isWhole } from '../../lib/json.ts';
import { labelPattern, nodeNamePattern, whatIsWrongWithName } from '../../lib/name-text.ts';
import { tokenNameLengthMax } from '../model/requester.ts';
import { isTimeoutProfile, limits } from '../model/settings.ts';
import type { MessageOf } from '../wire/message.ts';
import { type Consistency, consistencies } from './consistency.ts';

/** Returns the name of the first wrong field, perhaps with what it has to be, or undefined. */
export type Check = (fields: Fields) => string | undefined;

export const idPattern = /^[A-Za-z0-9][A-Za-z0-9._:-]{0,127}$/;
/** Task ids. Ids with `~` are reserved for tasks that agents create: users cannot choose them. */
export const taskPattern = /^(?:[A-Za-z0-9][A-Za-z0-9._:-]{0,127}|~[A-Za-z0-9._:-]{1,255})$/;
const isTask = (value: unknown): boolean => typeof value === 'string' && taskPattern.test(value);
export const isId = (value: unknown): boolean => typeof value === 'string' && idPattern.test(value);
/** Interpreters are named, never given as a path: each node's operator maps the name to a file. */
const isInterpreter = (value: unknown): boolean => typeof value === 'string' && interpreterPattern.test(value);
const isIsolation = (value: unknown): boolean => isolations.includes(value as Isolation);
export const isText = (value: unknown, lengthMax: number): boolean =>
  typeof value === 'string' && value.length <= lengthMax;
const isCount = (value: unknown, max: number): boolean => isWhole(value, 1, max);
const isPriority = (value: unknown): boolean => isWhole(value, 0, limits.taskPriorityMax);
const isFlag = (value: unknown): boolean => value === undefined || typeof value === 'boolean';
const isTopics = (value: unknown): boolean => isListOf(value, limits.topicsOfAgentMax, isId);
/** The id that the user gave a request, optionally with the hash of its content. */
const isRequest = ({ request, contentHash }: Fields): boolean =>
  (request === undefined || isText(request, 256)) && (contentHash === undefined || isIndex(contentHash));
/** Whether a value is the time limit of a request, ms. */
export const isTtl = (value: unknown): value is number => isCount(value, limits.taskTtlMsMax);

export const isIndex = (value: unknown): boolean => Number.isSafeInteger(value) && Number(value) >= 0;
const isConsistency = (value: unknown): boolean => consistencies.includes(value as Consistency);

export function checkConsistency(f: Fields): string | undefined {
  return f.consistency === undefined || isConsistency(f.consistency) ? undefined : 'consistency';
}

export function checkList(f: Fields): string | undefined {
  if (f.after !== undefined && typeof f.after !== 'string') return 'after';
  if (f.limit !== undefined && !(isIndex(f.limit) && Number(f.limit) > 0)) return 'limit';
  return checkConsistency(f);
}

export function checkAgentList(f: Fields): string | undefined {
  return f.topic === undefined || typeof f.topic === 'string' ? checkList(f) : 'topic';
}

export function checkAudit(f: Fields): string | undefined {
  if (!isObject(f.filter)) return 'filter';
  const { sinceMs = 0, before = 0, ...words } = f.filter;
  const areWords = Object.values(words).every((word) => word === undefined || isText(word, 256));
  if (!areWords || !isIndex(sinceMs) || !isIndex(before)) return 'filter';
  return isCount(f.limit, auditLimits.pageMax) ? checkConsistency(f) : `limit: 1 to ${auditLimits.pageMax}`;
}

export function checkRead(f: Fields): string | undefined {
  if (!isId(f.agent)) return 'agent';
  return isTtl(f.ttlMs) ? undefined : 'ttl';
}

export function checkFork(f: Fields): string | undefined {
  if (!isId(f.agent)) return 'agent';
  return isId(f.fork) && isIndex(f.number) ? undefined : 'fork';
}

function whatIsWrongWithRun({ container, source, interpreter, remote }: Fields): string | undefined {
  const isAlone = remote === true && (container ?? source ?? interpreter) === undefined;
  if (remote !== undefined && !isAlone) return 'remote: true, without any code';
  if (container === undefined) return undefined;
  if (source !== undefined || interpreter !== undefined) return 'container: give a container or a source, not both';
  const wrong = whatIsWrongWithContainer(container);
  return wrong === undefined ? undefined : `container: ${wrong}`;
}

function whatIsWrongWithCode(f: Fields): string | undefined {
  if (f.source !== undefined && !isText(f.source, limits.sourceBytesMax))
    return `source: at most ${limits.sourceBytesMax} bytes`;
  if (f.interpreter !== undefined && !(isInterpreter(f.interpreter) && f.source !== undefined)) {
    return 'interpreter: the name of a program, beside the source that it runs';
  }
  return whatIsWrongWithRun(f);
}

function checkNotManaged(field: string, name: unknown): string | undefined {
  const reason = whyManaged(name);
  return reason && `${field}: ${reason}`;
}

/** Checks the requirements and options of agents, which deployments and groups have in common. */
function whatIsWrongWithNeeds(f: Fields): string | undefined {
  const reserved = whyReserved(f.agentType, f.name, f.group);
  if (reserved !== undefined) return `name: ${reserved}`;
  if (!isText(f.strategy, 128)) return 'strategy';
  if (!isCount(f.holders, limits.holdersMax)) return `holders: 1 to ${limits.holdersMax}`;
  if (f.topics !== undefined && !isTopics(f.topics)) return `topics: at most ${limits.topicsOfAgentMax} names`;
  if (f.partition !== undefined && !partitions.includes(f.partition as Partition))
    return `partition: ${partitions.join(' or ')}`;
  if (!isFlag(f.together)) return 'together: true or false';
  if (f.priority !== undefined && !isPriority(f.priority)) return `priority: 0 to ${limits.agentPriorityMax}`;
  if (!isFlag(f.preempts)) return 'preemption: true or false';
  if (f.together === true && f.preempts === true) return 'preemption: not possible for agents that are placed together';
  const problem = f.constraints === undefined ? undefined : whatIsWrongWithConstraints(f.constraints);
  if (problem !== undefined) return problem;
  const listed = Array.isArray(f.capabilities) && f.capabilities.length <= 64;
  const areRight = listed && (f.capabilities as unknown[]).every((c) => isText(c, 128) && isCapability(String(c)));
  return areRight ? undefined : 'capability: at most 64 names, each perhaps with a version of numbers, as in gpu>=2.1';
}

/** Maximum length of a name to which a number is added to name an agent. */
export const numberedLengthMax = 120;
const groupRule = `group: the name of an agent, of at most ${numberedLengthMax} characters`;
const isGroup = (value: unknown): boolean => isId(value) && String(value).length <= numberedLengthMax;
const isReplicas = (value: unknown): boolean => value === 0 || isCount(value, limits.deployCountMax);
/** Checks the fields of `DeletionConsent`. */
export function checkConsent({ force, along = [] }: Fields): string | undefined {
  if (!isFlag(force)) return 'force';
  return Array.isArray(along) && along.length <= deletionLimits.agentsMax && along.every(isId) ? undefined : 'agents';
}

const checkReplicas = (f: Fields): string | undefined =>
  isReplicas(f.replicas) && isReplicas(f.ifReplicas ?? 0) ? checkConsent(f) : `replicas: 0 to ${limits.deployCountMax}`;

/** Checks an operation that names an agent, and nothing else that can be wrong. */
export const checkAgent: Check = (f) => (isId(f.agent) ? undefined : 'agent');
export const checkNode: Check = (f) => (isId(f.node) ? undefined : 'node');
export const checkType: Check = (f) => (isId(f.agentType) ? undefined : 'agent type');

export const checkDelete: Check = (f) => checkAgent(f) ?? checkConsent(f);
export const checkUnfinishedWork: Check = (f) => (isIndex(f.closedBy ?? 0) ? checkRead(f) : 'log index');
export const checkAgentQuery: Check = (f) => checkAgent(f) ?? checkConsistency(f);
export const checkTypeQuery: Check = (f) => checkType(f) ?? checkConsistency(f);
export const checkGroupQuery: Check = (f) => (isGroup(f.group) ? checkConsistency(f) : groupRule);
/** Checks a query that only the leader can answer. */
export const checkLeaderQuery: Check = (f) => (f.consistency === 'leader' ? undefined : 'consistency');

function whatIsWrongWithRemoteOptions({ preferredContainer, protocol, config }: Fields): string | undefined {
  if (preferredContainer !== undefined && !isText(preferredContainer, 256))
    return 'preferred container: an id or a name';
  if (protocol !== undefined && protocol !== 'conclave' && protocol !== 'earlier')
    return 'protocol: conclave or earlier';
  const isConfig = config === undefined || (isText(config, configBytesMax) && isJson(String(config)));
  return isConfig ? undefined : `config: JSON of at most ${configBytesMax} bytes`;
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

export function checkDeploy(f: Fields): string | undefined {
  if (!isId(f.agentType)) return 'agent type';
  if (!isRequest(f)) return 'request';
  const code = whatIsWrongWithCode(f) ?? whatIsWrongWithRemoteOptions(f);
  if (code !== undefined) return code;
  const isThread = f.interpreter === undefined && f.container === undefined && f.remote === undefined;
  if (f.isolation !== undefined && !(isIsolation(f.isolation) && isThread)) {
    return `isolation: ${isolations.join(' or ')}, of a module for worker threads`;
  }
  if (!isFlag(f.builtin)) return 'builtin';
  if (f.plan !== undefined && !isIndex(f.plan)) return 'plan: an index of the log';
  if (f.name !== undefined && !isId(f.name)) return 'name';
  if (!isCount(f.count, limits.deployCountMax)) return `count: 1 to ${limits.deployCountMax}`;
  return whatIsWrongWithNeeds(f);
}

export function checkSetGroup(f: Fields): string | undefined {
  if (!isGroup(f.group)) return groupRule;
  if (!isId(f.agentType)) return 'agent type';
  if (!isFlag(f.builtin)) return 'builtin';
  return whatIsWrongWithCode(f) ?? checkReplicas(f) ?? whatIsWrongWithNeeds(f);
}

export const checkScaleGroup: Check = (f) => (isGroup(f.group) ? checkReplicas(f) : groupRule);
export const checkDeleteGroup: Check = (f) => checkScaleGroup({ ...f, replicas: 0 });

export function checkCompareCode(f: Fields): string | undefined {
  if (!isId(f.agentType)) return 'agent type';
  const isCode = f.source !== undefined || f.container !== undefined || f.remote !== undefined;
  return isCode ? (whatIsWrongWithCode(f) ?? checkConsistency(f)) : 'code: it is missing';
}

export function checkUpgrade(f: Fields): string | undefined {
  if (!isId(f.agentType)) return 'agent type';
  if (!isRequest(f)) return 'request';
  const isCode = f.source !== undefined || f.container !== undefined;
  if (!(f.previous === undefined ? isCode : f.previous === true && !isCode))
    return 'code: give either new code or the previous version';
  const { rolloutFailuresMax, settleMsMax } = limits;
  const isFailures = f.maxFailures === undefined || f.maxFailures === 0 || isCount(f.maxFailures, rolloutFailuresMax);
  if (!isFailures) return `failures: 0 to ${rolloutFailuresMax}`;
  if (f.settleMs !== undefined && !isCount(f.settleMs, settleMsMax)) return `settle time: 1 to ${settleMsMax} ms`;
  return checkNotManaged('agent type', f.agentType) ?? whatIsWrongWithCode(f);
}

export function checkMigrate(f: Fields): string | undefined {
  if (!isId(f.agent)) return 'agent';
  if (f.target !== undefined && !isId(f.target)) return 'target';
  if (f.container !== undefined && !(isText(f.container, 256) && f.target === undefined)) return 'container';
  if (f.reason !== undefined && !isText(f.reason, 256)) return 'reason: at most 256 characters';
  return f.wait === undefined || typeof f.wait === 'boolean' ? undefined : 'wait';
}

export const checkCancelMigration: Check = (f) =>
  f.unseal === undefined || typeof f.unseal === 'boolean' ? checkAgent(f) : 'unseal';

export function checkSetTopics(f: Fields): string | undefined {
  if (!isId(f.agent)) return 'agent';
  return isTopics(f.topics) ? checkNotManaged('agent', f.agent) : `topics: at most ${limits.topicsOfAgentMax} names`;
}

export function checkRecoverAgent(f: Fields): string | undefined {
  if (!isId(f.agent)) return 'agent';
  if (f.from !== undefined && !isId(f.from)) return 'node';
  return isIndex(f.epoch) && isIndex(f.sequence) ? undefined : 'checkpoint: an epoch and a sequence';
}

export function checkDrain(f: Fields): string | undefined {
  if (!isId(f.node)) return 'node';
  const { drainDeadlineMsMax: max } = limits;
  return f.deadlineMs === undefined || isCount(f.deadlineMs, max) ? undefined : `deadline: 1 to ${max} ms`;
}

export function checkPlan({ consistency, asked }: Fields): string | undefined {
  if (consistency !== 'leader') return 'consistency: the leader makes plans';
  if (!isObject(asked)) return 'kind';
  const { kind, deploy, node, nodes, sites } = asked;
  if (kind === 'deploy') return isObject(deploy) ? checkDeploy(deploy) : 'deployment';
  if (kind === 'drain') return isId(node) ? undefined : 'node';
  if (kind === 'rebalance') return undefined;
  if (kind !== 'lose') return 'kind: deploy, drain, lose or rebalance';
  const isSite = (site: unknown): boolean => isText(site, 256);
  if (asked.remoteSite !== undefined && !isSite(asked.remoteSite)) return 'loss: remote site';
  const isRight = isListOf(nodes, limits.membersMax, isId) && isListOf(sites, limits.membersMax, isSite);
  return isRight ? undefined : 'loss: nodes and sites';
}

const matches = (pattern: RegExp, value: unknown): boolean => typeof value === 'string' && pattern.test(value);
const isSha256 = (value: unknown): boolean => matches(/^[0-9a-f]{64}$/, value);

export const checkInvite: Check = ({ invitation, validMs }) => {
  if (!isObject(invitation)) return 'invitation';
  const { id, secretHash, uses, site = 'any', labels = [], mayVote, invitedBy, clusterKey } = invitation;
  const { usesMax, validMsMax, labelsMax } = invitationLimits;
  if (!isCount(uses, usesMax)) return `number of uses: 1 to ${usesMax}`;
  if (!isCount(validMs, validMsMax)) return 'duration: at most a year';
  const problem = typeof site === 'string' && site !== '' ? whatIsWrongWithName(site) : 'is empty';
  if (problem !== undefined) return `site: it ${problem}`;
  if (!isListOf(labels, labelsMax, (label) => matches(labelPattern, label)))
    return `label: at most ${labelsMax}, each a name and a value of up to 63 letters, digits and "._/-"`;
  if (clusterKey !== undefined && !matches(/^[\w-]{43}$/, clusterKey)) return 'key of the invitation';
  const isComplete = isId(id) && isSha256(secretHash) && typeof mayVote === 'boolean';
  return isComplete && isText(invitedBy, tokenNameLengthMax) ? undefined : 'invitation';
};

export const checkInvitationKey: Check = (f) => (isId(f.id) ? checkLeaderQuery(f) : 'invitation');

export const checkWithdrawInvitation: Check = ({ id, withdrawnBy }) =>
  isId(id) && isText(withdrawnBy, tokenNameLengthMax) ? undefined : 'invitation';

export const checkRemoveNode: Check = (f) =>
  isText(f.removedBy, tokenNameLengthMax) && isFlag(f.force) ? checkNode(f) : 'removal';

export const checkRedeemInvitation: Check = (f) => {
  if (!isId(f.id) || !isSha256(f.secretHash)) return 'invitation';
  return matches(nodeNamePattern, f.name) ? checkNode(f) : 'name: up to 63 letters, digits and "._-"';
};

export function checkApplyPlan({ request, contentHash, version, drain, moves }: Fields): string | undefined {
  if (request !== undefined && !isText(request, 256)) return 'request';
  if (contentHash !== undefined && !Number.isSafeInteger(contentHash)) return 'hash of its content';
  if (!isIndex(version)) return 'version: an index of the log';
  if (drain !== undefined && !isId(drain)) return 'node';
  const isMove = (move: unknown): boolean => isObject(move) && isId(move.agent) && isId(move.to);
  return isListOf(moves, plannedMax, isMove) ? undefined : `moves: at most ${plannedMax}, each of an agent to a node`;
}

export const checkTimeoutProfile: Check = (f) => (isTimeoutProfile(f.profile) ? undefined : 'profile');

export const checkRebalanceWish: Check = (f) =>
  rebalanceWishes.includes(f.wish as RebalanceWish) ? undefined : 'wish';

/**
 * Limits of a reported event: characters of its details, which name the other nodes it concerns, and the number of
 * reports that it combines.
 */
const eventDetailsMax = 16_384;
const eventNumbersMax = 200;

export function checkReportEvent(f: Fields): string | undefined {
  if (!isText(f.event, 64) || !isText(f.text, 2 * limits.reasonLengthMax)) return 'event';
  if (!isObject(f.details)) return 'details';
  if (JSON.stringify(f.details).length > eventDetailsMax) return `details: at most ${eventDetailsMax} characters`;
  if (!isIndex(f.firstMs) || !isIndex(f.lastMs)) return 'time';
  const areNumbers = isListOf(f.numbers, eventNumbersMax, isIndex);
  return isIndex(f.count) && isText(f.start, 64) && areNumbers ? undefined : 'numbers';
}

export function checkTask(f: Fields): string | undefined {
  if (!isId(f.agent)) return 'agent';
  if (!isTask(f.task)) return 'task id';
  if (!isTtl(f.ttlMs)) return `ttl: 1 to ${limits.taskTtlMsMax} ms`;
  const { payload } = f;
  const fits = payload instanceof Uint8Array && payload.byteLength <= limits.payloadBytesMax;
  if (!fits) return `payload: at most ${limits.payloadBytesMax} bytes`;
  if (f.priority !== undefined && !isPriority(f.priority)) return `priority: 0 to ${limits.taskPriorityMax}`;
  if (f.key !== undefined && !isId(f.key)) return 'key';
  if (f.retry !== undefined && !isId(f.retry)) return 'retry';
  if (f.contentHash !== undefined && !isIndex(f.contentHash)) return 'hash of its content';
  if (f.settledBelow !== undefined && !isIndex(f.settledBelow)) return 'settled: a step';
  if (f.answerTo !== undefined && !isId(f.answerTo)) return 'agent that waits for the answer';
  if (f.sentBeforeMs !== undefined && !isCount(f.sentBeforeMs, limits.taskTtlMsMax)) return 'sent before: so long ago';
  return isFlag(f.progress) ? undefined : 'progress: true or false';
}

export const checkTaskCancel: Check = (f) => (isTask(f.task) ? checkRead(f) : 'task id');

export function checkWaitingTasks(f: Fields): string | undefined {
  if (!isId(f.agent)) return 'agent';
  if (f.task !== '' && !isTask(f.task)) return 'task id';
  if (f.branch !== undefined && typeof f.branch !== 'string') return 'branch';
  return typeof f.cancelled === 'boolean' && !(f.cancelled && f.task === '') ? undefined : 'cancelled: of one task';
}

/** Whether a task request from another node is valid. */
export function isTaskAsk(ask: MessageOf<'taskAsk'>): boolean {
  const { task, agent, payload, priority, key, retry, settledBelow, answerTo } = ask;
  if (answerTo !== undefined && !isId(answerTo)) return false;
  if (settledBelow !== undefined && !isIndex(settledBelow)) return false;
  if (!isTask(task) || !isId(agent) || payload.byteLength > limits.payloadBytesMax) return false;
  return isPriority(priority) && (key === '' || isId(key)) && (retry === '' || isId(retry));
}
