import { type TProperties, type TSchema, Type } from 'typebox';
import { hasCode } from '../../agents/model/agent-type.ts';
import { deletionLimits } from '../../agents/model/branch.ts';
import { namePattern } from '../../agents/model/constraints.ts';
import { groupOperations } from '../../agents/operations/groups.ts';
import { typeOperations } from '../../agents/operations/types.ts';
import { type Check, isId, isIndex } from '../../kernel/interface/checks.ts';
import { tokenNameLengthMax } from '../../kernel/model/requester.ts';
import { limits } from '../../kernel/model/settings.ts';
import { checkedBy, flag, Id, optional, testOf, textUpTo, whole } from '../../kernel/schema.ts';
import { isObject } from '../../lib/json.ts';
import { nodeNamePattern, nodeNameRule } from '../../lib/name-text.ts';
import { checkCode, checkRestoredAgent } from '../backup/operations.ts';
import { siteLimits } from './limits.ts';
import type { RestoredTie } from './log/ties.ts';
import type { MoveOrder, Order } from './model.ts';
import { type Allowance, runtimes, type SiteCall, type StatusReport, siteAgentStatuses } from './model.ts';

// The forms of what comes from users, from backups, and from the other end of a link, which is not trusted.

export const upTo = (maximum: number, minimum = 0) => Type.Integer({ minimum, maximum });
const listOf = <T extends TSchema>(maxItems: number, item: T) => Type.Array(item, { maxItems });
/** Fields that are not named are refused: they would get into the log unchecked. */
const exactly = (fields: TProperties) => Type.Object(fields, { additionalProperties: false });

/** A field whose error has words of its own. */
export function worded<T extends TSchema>(schema: T, words: string) {
  const isRight = testOf(schema);
  return checkedBy<Type.Static<T>>((value) => (isRight(value) ? undefined : words));
}

export const SiteName = worded(Type.String({ pattern: nodeNamePattern.source }), `name of the site: ${nodeNameRule}`);
export const Sha256 = Type.String({ pattern: '^[0-9a-f]{64}$' });
export const Key = textUpTo(4_096);
export const Credentials = textUpTo(8_192);
export const Addresses = worded(
  listOf(siteLimits.addressesMax, textUpTo(2_048)),
  `addresses: at most ${siteLimits.addressesMax}`,
);
/** Far enough below 2^53 that counting on from it stays exact. */
const Count = upTo(2 ** 48);
const Amount = Type.Number({ minimum: 0 });
const Reason = textUpTo(siteLimits.textLengthMax);
const DirectiveId = textUpTo(256);
const AnyObject = Type.Object({});

const keys = { id: Id, secretHash: Sha256, homeKey: Key, relay: optional(Key) };
const InvitedBy = textUpTo(tokenNameLengthMax);
export const Invitation = Type.Object({ site: SiteName, ...keys, invitedBy: InvitedBy });

const contact = { site: SiteName, cluster: textUpTo(128), siteId: Id, credentials: Credentials, addresses: Addresses };
export const HomeContact = Type.Object(contact);

const Resources = Type.Object(
  {},
  {
    maxProperties: limits.resourcesMax,
    propertyNames: { pattern: namePattern.source },
    additionalProperties: upTo(limits.amountMax),
  },
);

const allowance = {
  code: flag(),
  types: worded(listOf(limits.typesMax, Id), `types: at most ${limits.typesMax} names of types`),
  runtimes: worded(listOf(runtimes.length, Type.Enum([...runtimes])), `runtimes: some of ${runtimes.join(', ')}`),
  agentsMax: worded(upTo(siteLimits.agentsMax), `agentsMax: 0 to ${siteLimits.agentsMax}`),
  resources: worded(Resources, `resources: at most ${limits.resourcesMax} names with whole numbers`),
  tasks: flag(),
  stateReads: flag(),
  movesIn: flag(),
  movesOut: flag(),
} satisfies Record<keyof Allowance, TSchema>;

export const AllowanceChanges = Type.Unsafe<Partial<Allowance>>(
  Type.Object(Object.fromEntries(Object.entries(allowance).map(([name, schema]) => [name, optional(schema)]))),
);

const Capabilities = listOf(siteLimits.capabilitiesMax, textUpTo(128));

const Status = exactly({
  nodes: listOf(
    siteLimits.nodesMax,
    exactly({ name: textUpTo(128), isAlive: flag(), capabilities: optional(Capabilities), room: optional(Count) }),
  ),
  agents: listOf(
    siteLimits.agentsMax,
    exactly({
      id: Id,
      type: Id,
      status: Type.Enum([...siteAgentStatuses]),
      node: optional(textUpTo(128)),
      // A restore raises the epochs far above all counters.
      epoch: whole(),
      version: Count,
      group: optional(Id),
      needs: optional(exactly({ runtime: Type.Enum([...runtimes]), capabilities: Capabilities, resources: Resources })),
      reason: optional(Reason),
    }),
  ),
  groups: listOf(limits.groupsMax, exactly({ group: Id, type: Id, replicas: Count })),
  allow: exactly(allowance),
});

const Event = exactly({
  kind: Type.String({ pattern: '^[A-Za-z]{1,64}$' }),
  text: Reason,
  agents: listOf(siteLimits.eventAgentsMax, Id),
  atMs: Count,
});

export const StatusReportSchema = Type.Unsafe<StatusReport>(
  exactly({
    serial: Count,
    cluster: textUpTo(128),
    cursor: Count,
    outcomes: listOf(siteLimits.outcomesMax, exactly({ id: DirectiveId, number: Count, refusal: optional(Reason) })),
    outcomesFrom: Count,
    events: listOf(siteLimits.frameEventsMax, Event),
    eventsFrom: upTo(2 ** 48, 1),
    status: optional(Status),
    load: exactly({ cpu: Amount, memoryBytes: Amount, tasksPerS: Amount, queueDepth: Amount }),
  }),
);
export const isStatusReport = testOf(StatusReportSchema);

/** Orders are checked one by one, so that a wrong one blocks no other. */
export const isReceipt = testOf(
  exactly({
    settled: Count,
    eventsSettled: Count,
    intents: listOf(siteLimits.pendingMax, exactly({ id: DirectiveId, number: Count, order: AnyObject })),
  }),
);

export const Call = Type.Unsafe<SiteCall>(Type.Object({ kind: textUpTo(64) }));
export const isSiteCall = testOf(Call);

/** Checks an agent that home wants to move to this site. */
export const checkMover: Check = ({ agent, code }) => {
  if (!isObject(agent) || !isObject(code)) return 'agent or code';
  if ((agent.remote ?? code.remote) !== undefined || agent.partition === 'autonomous') return 'kind of agent';
  return checkCode(code) ?? checkRestoredAgent(agent);
};

const checkNamed: Check = (f) => (isId(f.name) && isIndex(f.move) ? undefined : 'name or move');

const moveOrderChecks: Record<MoveOrder['kind'], Check> = {
  moveSeal: checkNamed,
  moveArrive: (f) => (isIndex(f.move) ? checkMover(f) : 'move'),
  moveEnd: (f) => (typeof f.runs === 'boolean' ? checkNamed(f) : 'end'),
};

/** Checks the fields of `DeletionConsent`. */
const checkConsent: Check = ({ force, along = [] }) => {
  if (force !== undefined && typeof force !== 'boolean') return 'force';
  return Array.isArray(along) && along.length <= deletionLimits.agentsMax && along.every(isId) ? undefined : 'agents';
};

/** An order has the fields of the operation on agents that it becomes, so the checks of those operations apply. */
const orderChecks: { [K in Order['kind']]: Check } = {
  ...moveOrderChecks,
  deploy: (f) =>
    f.isFallback === undefined || typeof f.isFallback === 'boolean' ? groupOperations.setGroup.check(f) : 'code',
  scale: groupOperations.scaleGroup.check,
  // Without code, home adds its own code of the type.
  upgrade: (f) => typeOperations.upgrade.check(hasCode(f) ? f : { ...f, source: '' }),
  delete: (f) => (isId(f.name) ? checkConsent(f) : 'name'),
};

/** Checks an order from home. */
export function checkOrder(order: unknown): string | undefined {
  if (!isObject(order) || typeof order.kind !== 'string' || !Object.hasOwn(orderChecks, order.kind)) return 'kind';
  return orderChecks[order.kind as Order['kind']](order);
}

/** Only home's leader orders the steps of a move. */
export const UserOrder = checkedBy<Order>(
  (order) => checkOrder(order) ?? (Object.hasOwn(moveOrderChecks, (order as Order).kind) ? 'kind' : undefined),
);

const Names = Type.Array(Id);

export const Tie = Type.Unsafe<RestoredTie>(
  Type.Union([
    Type.Object({
      kind: Type.Literal('site'),
      site: Type.Object({
        name: SiteName,
        ...keys,
        invitedBy: optional(InvitedBy),
        settled: whole(),
        eventsSettled: whole(),
        history: listOf(siteLimits.historyMax, AnyObject),
        status: optional(Status),
        named: optional(Type.Array(Type.Object({ id: Id }))),
      }),
    }),
    Type.Object({
      kind: Type.Literal('intent'),
      siteId: Id,
      intent: Type.Object({ number: whole(), length: whole(), order: checkedBy(checkOrder) }),
    }),
    Type.Object({ kind: Type.Literal('removedSite'), site: Type.Object({ name: SiteName, ...keys }) }),
    Type.Object({
      kind: Type.Literal('home'),
      record: Type.Object({
        ...contact,
        allow: AllowanceChanges,
        cursor: whole(),
        outcomes: listOf(siteLimits.outcomesMax, AnyObject),
      }),
      agents: Names,
      groups: Names,
      types: Names,
      eventsFrom: whole(),
    }),
  ]),
);
