import { invitationLimits } from '../model/access/invitation.ts';
import { tokenNameLengthMax } from '../model/access/roles.ts';
import { namePattern } from '../model/constraints.ts';
import { limits } from '../model/settings.ts';
import { siteAgentStatuses } from '../model/sites/account.ts';
import { type Allowance, allowanceFields, runtimes } from '../model/sites/allowance.ts';
import type { Order } from '../model/sites/intent.ts';
import { siteLimits } from '../model/sites/limits.ts';
import { hasCode } from '../model/type-capability.ts';
import { nodeNamePattern, nodeNameRule } from '../primitives/name-text.ts';
import { type Fields, isListOf, isObject, isWhole } from '../primitives/plain-json.ts';
import { moveOrderChecks } from './move-operations.ts';
import {
  type Check,
  checkConsent,
  checkConsistency,
  checkLeaderQuery,
  checkScaleGroup,
  checkSetGroup,
  checkUpgrade,
  idPattern,
} from './operation-check.ts';
import type { SiteOperation } from './site-operations.ts';

/** Tests one value from outside. */
type Test = (value: unknown) => boolean;

const matches =
  (pattern: RegExp): Test =>
  (value) =>
    typeof value === 'string' && pattern.test(value);
const text =
  (lengthMax: number): Test =>
  (value) =>
    typeof value === 'string' && value.length <= lengthMax;
const optional =
  (test: Test): Test =>
  (value) =>
    value === undefined || test(value);
const listOf =
  (lengthMax: number, test: Test): Test =>
  (value) =>
    isListOf(value, lengthMax, test);
const oneOf =
  (values: readonly unknown[]): Test =>
  (value) =>
    values.includes(value);
/** Fields that are not named are refused: they would get into the log unchecked. */
const shape =
  (tests: Record<string, Test>): Test =>
  (value) =>
    isObject(value) &&
    Object.keys(value).every((name) => Object.hasOwn(tests, name)) &&
    Object.entries(tests).every(([name, test]) => test(value[name]));

const isId = matches(idPattern);
const isName = matches(nodeNamePattern);
const isSha256 = matches(/^[0-9a-f]{64}$/);
const isFlag: Test = (value) => typeof value === 'boolean';
/** Far enough below 2^53 that counting on from it stays exact. */
const isNumber: Test = (value) => isWhole(value, 0, 2 ** 48);
const isAmount: Test = (value) => Number.isFinite(value) && Number(value) >= 0;
const isTtl: Test = (value) => isWhole(value, 1, limits.taskTtlMsMax);
const isReason = text(siteLimits.textLengthMax);
const isKey = text(4_096);
const isCredentials = text(8_192);
const isAddresses = listOf(siteLimits.addressesMax, text(2_048));
const isIntentId = text(256);

const allowanceRules: { [F in keyof Allowance]: [Test, rule: string] } = {
  code: [isFlag, 'true or false'],
  types: [listOf(limits.typesMax, isId), `at most ${limits.typesMax} names of types`],
  runtimes: [listOf(runtimes.length, oneOf(runtimes)), `some of ${runtimes.join(', ')}`],
  agentsMax: [(value) => isWhole(value, 0, siteLimits.agentsMax), `0 to ${siteLimits.agentsMax}`],
  resources: [
    (value) =>
      isObject(value) &&
      isListOf(Object.keys(value), limits.resourcesMax, matches(namePattern)) &&
      Object.values(value).every((amount) => isWhole(amount, 0, limits.amountMax)),
    `at most ${limits.resourcesMax} names with whole numbers`,
  ],
  tasks: [isFlag, 'true or false'],
  stateReads: [isFlag, 'true or false'],
  movesIn: [isFlag, 'true or false'],
  movesOut: [isFlag, 'true or false'],
};

function checkAllowance(allow: unknown): string | undefined {
  if (!isObject(allow)) return 'allowance';
  const wrong = allowanceFields.find((field) => !optional(allowanceRules[field][0])(allow[field]));
  return wrong && `${wrong}: ${allowanceRules[wrong][1]}`;
}

const orderChecks: { [K in Order['kind']]: Check } = {
  ...moveOrderChecks,
  deploy: (f) => (optional(isFlag)(f.isFallback) ? checkSetGroup(f) : 'code'),
  scale: checkScaleGroup,
  // Without code, home adds its own code of the type.
  upgrade: (f) => checkUpgrade(hasCode(f) ? f : { ...f, source: '' }),
  delete: (f) => (isId(f.name) ? checkConsent(f) : 'name'),
};

/** Checks an order from a user, or from home. */
export function checkOrder(order: unknown): string | undefined {
  if (!isObject(order) || typeof order.kind !== 'string' || !Object.hasOwn(orderChecks, order.kind)) return 'kind';
  return orderChecks[order.kind as Order['kind']](order);
}

const isCapabilities = listOf(siteLimits.capabilitiesMax, text(128));
const isNeeds = shape({
  runtime: oneOf(runtimes),
  capabilities: isCapabilities,
  resources: allowanceRules.resources[0],
});

export const isStatus = shape({
  nodes: listOf(
    siteLimits.nodesMax,
    shape({ name: text(128), isAlive: isFlag, capabilities: optional(isCapabilities), room: optional(isNumber) }),
  ),
  agents: listOf(
    siteLimits.agentsMax,
    shape({
      id: isId,
      type: isId,
      status: oneOf(siteAgentStatuses),
      node: optional(text(128)),
      // A restore raises the epochs far above all counters.
      epoch: (value) => isWhole(value, 0, Number.MAX_SAFE_INTEGER),
      version: isNumber,
      group: optional(isId),
      needs: optional(isNeeds),
      reason: optional(isReason),
    }),
  ),
  groups: listOf(limits.groupsMax, shape({ group: isId, type: isId, replicas: isNumber })),
  allow: shape(Object.fromEntries(allowanceFields.map((field) => [field, allowanceRules[field][0]]))),
});

const isEvent = shape({
  kind: matches(/^[A-Za-z]{1,64}$/),
  text: isReason,
  agents: listOf(siteLimits.eventAgentsMax, isId),
  atMs: isNumber,
});

/** Whether a value from a site is an account. */
export const isAccount = shape({
  serial: isNumber,
  cluster: text(128),
  cursor: isNumber,
  outcomes: listOf(siteLimits.outcomesMax, shape({ id: isIntentId, number: isNumber, refusal: optional(isReason) })),
  outcomesFrom: isNumber,
  events: listOf(siteLimits.frameEventsMax, isEvent),
  eventsFrom: (value) => isNumber(value) && value !== 0,
  status: optional(isStatus),
  load: shape({ cpu: isAmount, memoryBytes: isAmount, tasksPerS: isAmount, queueDepth: isAmount }),
});

/** Whether a value from home is a receipt. Orders are checked one by one, so that a wrong one blocks no other. */
export const isReceipt = shape({
  settled: isNumber,
  eventsSettled: isNumber,
  intents: listOf(siteLimits.pendingMax, shape({ id: isIntentId, number: isNumber, order: isObject })),
});

export const isSiteCall: Test = (value) => isObject(value) && text(64)(value.kind);

const checkSite: Check = (f) => (isName(f.site) ? undefined : `name of the site: ${nodeNameRule}`);
const unless = (isRight: boolean, field: string): string | undefined => (isRight ? undefined : field);

function checkInvitation({ invitation, validMs }: Fields): string | undefined {
  if (!isObject(invitation)) return 'invitation';
  if (!isWhole(validMs, 1, invitationLimits.validMsMax)) return 'duration: at most a year';
  const { id, secretHash, homeKey, relay, invitedBy } = invitation;
  const hasKeys = isSha256(secretHash) && isKey(homeKey) && optional(isKey)(relay);
  return checkSite(invitation) ?? unless(isId(id) && hasKeys && text(tokenNameLengthMax)(invitedBy), 'invitation');
}

function checkJoin({ home, allow = {} }: Fields): string | undefined {
  if (!isObject(home)) return 'home';
  const isComplete = text(128)(home.cluster) && isId(home.siteId) && isCredentials(home.credentials);
  return checkSite(home) ?? unless(isComplete, 'home') ?? checkAddresses(home) ?? checkAllowance(allow);
}

const checkAddresses: Check = (f) =>
  unless(isAddresses(f.addresses), `addresses: at most ${siteLimits.addressesMax}`) ??
  unless(optional(isCredentials)(f.credentials), 'credentials');

/** Returns the first wrong field of each operation about sites. */
export const siteChecks: { [T in SiteOperation['type']]: Check } = {
  siteInvite: checkInvitation,
  siteKey: (f) => (isId(f.id) ? checkLeaderQuery(f) : 'invitation'),
  siteRedeem: (f) => unless(isId(f.id) && isSha256(f.secretHash) && isKey(f.publicKey), 'invitation'),
  sites: checkConsistency,
  site: (f) => checkSite(f) ?? checkConsistency(f),
  siteOrder: (f) =>
    checkSite(f) ??
    unless(optional(text(256))(f.request) && optional(Number.isSafeInteger)(f.contentHash), 'request') ??
    checkOrder(f.order) ??
    // Only home's leader orders the steps of a move.
    unless(!Object.hasOwn(moveOrderChecks, (f.order as Order).kind), 'kind'),
  siteRemove: checkSite,
  siteCall: (f) =>
    checkSite(f) ??
    unless(isSiteCall(f.call), 'call') ??
    unless(isTtl(f.ttlMs), 'ttl') ??
    unless(f.name === undefined || typeof f.name === 'string', 'name') ??
    unless(f.attempt === undefined || Number.isSafeInteger(f.attempt), 'attempt'),
  siteAccount: (f) =>
    unless(isId(f.siteId) && isId(f.node) && text(512)(f.link) && isTtl(f.ttlMs) && isAccount(f.account), 'account') ??
    unless(text(512)(f.replaces), 'replaced link'),
  siteLeft: (f) => unless(isId(f.siteId), 'site'),
  homeJoin: checkJoin,
  homeAddresses: (f) => unless(optional(isId)(f.siteId), 'site id') ?? checkAddresses(f),
  home: checkConsistency,
  homeAllow: (f) => checkAllowance(f.allow),
  homeLeave: () => undefined,
};
