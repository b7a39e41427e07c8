import { setTimeout as delay } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { type Static, Type } from 'typebox';
import { type AgentSpec, agentSpecOf, type GroupView } from '../../../agents/model/agent-spec.ts';
import { interpreterCapability } from '../../../agents/model/agent-type.ts';
import { type DeletionConsent, deletionLimits } from '../../../agents/model/branch.ts';
import type { NodeCodeType } from '../../../agents/model/node-code.ts';
import type { TypeView } from '../../../agents/model/rollout.ts';
import { consent as consentFields } from '../../../agents/operations/fields.ts';
import { constraintsIn, nameIn } from '../../../http/json/constraints-json.ts';
import { GroupBody, holdersDefault, strategyDefault, strategyText } from '../../../http/json/schemas.ts';
import { consentIn } from '../../../http/routes/deployment.ts';
import { defineRoute } from '../../../http/routes/operation-routes.ts';
import { type Api, perform, type Route, refuseAbove } from '../../../http/routes/route.ts';
import { ConclaveError, errors } from '../../../kernel/model/errors.ts';
import { limits } from '../../../kernel/model/settings.ts';
import { described, flag, Id, list, number, text } from '../../../kernel/schema.ts';
import { flowErrors } from '../model/errors.ts';
import { type Manifest, manifestIn, sourceOf, whatIsWrongWithManifest } from '../model/manifest.ts';
import { flowsBase, section } from './run-requests.ts';

const replicasDefault = 3;

type Setting = 'replicas' | 'strategy' | 'capabilities' | 'constraints' | 'holders' | 'together' | 'priority';
type Placement = Partial<Pick<GroupBody, Setting | 'preempt'>>;

interface FlowDeployment {
  type: string;
  manifest: Manifest;
  placement: Placement;
  consent: DeletionConsent;
}

const readyWithinMs = 25_000;
/** An agent that has had no node for this long needs an operator. */
const placedWithinMs = 5_000;
const pollMs = { min: 15, max: 250 };
const consistency = 'leader';
const python = interpreterCapability('python3');

/** Turns the refusal with this code into `undefined`. */
const unless = (code: string) => (error: unknown) => {
  if (error instanceof ConclaveError && error.code === code) return undefined;
  throw error;
};

/** The error for a step that fails after a change was accepted, when "Nothing was changed" would be untrue. */
function afterChange(type: string, error: unknown): unknown {
  const [cause = '', advice] = error instanceof ConclaveError ? error.message.split('. Nothing was changed.') : [];
  return advice === undefined ? error : flowErrors.flowsNotReady({ type, reason: cause });
}

const groupOf = (api: Api, group: string): Promise<GroupView | undefined> =>
  perform(api, { type: 'group', group, consistency }).catch(unless('groupUnknown'));

const viewOf = (api: Api, agentType: string): Promise<TypeView> =>
  perform(api, { type: 'agentType', agentType, consistency });

async function deployedAs(api: Api, type: string): Promise<NodeCodeType | undefined> {
  return (await perform(api, { type: 'nodeCodeTypes', code: 'flows', consistency })).find((each) => each.type === type);
}

/** Asks until `whyNot` has no reason left. Throws `flowsNotReady` at the deadline. */
async function until(type: string, endMs: number, whyNot: () => Promise<string | undefined>): Promise<void> {
  for (let pauseMs = pollMs.min; ; pauseMs = Math.min(pollMs.max, pauseMs * 1.1)) {
    const reason = await whyNot();
    if (reason === undefined) return;
    if (performance.now() >= endMs) throw flowErrors.flowsNotReady({ type, reason });
    await delay(pauseMs, undefined, { ref: false });
  }
}

/** A request that names no setting changes none, so that new code does not undo an operator's placement. */
function specOf({ type, manifest, placement }: FlowDeployment, known: GroupView | undefined): AgentSpec {
  const { strategy, capabilities, constraints, holders, together, priority, preempt } = placement;
  const wanted = capabilities?.map(nameIn) ?? known?.capabilities ?? [];
  return agentSpecOf({
    agentType: type,
    strategy: strategy === undefined ? (known?.strategy ?? strategyText(strategyDefault)) : strategyText(strategy),
    capabilities: [...new Set(manifest.code.runtime === 'python3' ? [...wanted, python] : wanted)],
    constraints: constraints === undefined ? known?.constraints : constraintsIn(constraints),
    holders: holders ?? known?.holders ?? holdersDefault,
    topics: known?.topics,
    together: together ?? known?.together,
    priority: priority ?? known?.priority,
    preempts: preempt ?? known?.preempts,
  });
}

/** The same bytes may have several references, and they are no new version unless the earlier blob is lost. */
async function sourceFor(
  api: Api,
  { type, manifest }: FlowDeployment,
  known: NodeCodeType | undefined,
): Promise<string> {
  const present = known && manifestIn(known.source);
  if (known === undefined || typeof present !== 'object') return sourceOf(manifest);
  if (present.code.runtime !== manifest.code.runtime && known.agents.length > 0) {
    const reason = `the flows of ${type} run in ${present.code.runtime}; use another type for code with another runtime`;
    throw errors.commandInvalid({ reason });
  }
  const contentOf = ({ code, flows }: Manifest) => [code.blob.slice(-64), code.runtime, flows];
  // Without agents, nothing has kept the earlier blob.
  const isSame = known.agents.length > 0 && isDeepStrictEqual(contentOf(present), contentOf(manifest));
  const isKept = isSame && (await api.host.blobs.hold(present.code.blob).then(() => true, unless('blobUnknown')));
  return isKept ? known.source : sourceOf(manifest);
}

/** Waits until an earlier rollout or deletion is over. Returns the type and its group as they are then. */
async function settled(api: Api, type: string, endMs: number) {
  let group: GroupView | undefined;
  let known: NodeCodeType | undefined;
  await until(type, endMs, async () => {
    const view = await viewOf(api, type).catch(unless('typeUnknown'));
    [group, known] = await Promise.all([groupOf(api, type), deployedAs(api, type)]);
    if (view !== undefined && known === undefined) throw errors.commandInvalid({ reason: ordinaryType(type) });
    if (group?.isLeaving) return 'its earlier agents are still being deleted, and the new code was not deployed';
    return view?.rollout && `version ${view.rollout.to} is still being rolled out, and the new code was not deployed`;
  });
  if (group === undefined || group.agentType === type) return { group, known };
  throw errors.commandInvalid({
    reason: `the group ${type} has agents of the type ${group.agentType}; use another name`,
  });
}

const ordinaryType = (type: string): string => `the type ${type} has ordinary agents; use another type for flows`;

/** Waits until all agents of the group answer in one version. `since`: the rollout that brings it. */
async function untilReady(api: Api, type: string, since: number | undefined, endMs: number) {
  const placedByMs = performance.now() + placedWithinMs;
  let ready = { version: 0, agents: [] as string[] };
  await until(type, endMs, async () => {
    const [{ version, rollout, rolloutEnd: end }, group] = await Promise.all([viewOf(api, type), groupOf(api, type)]);
    const fail = (reason: string) => flowErrors.flowsNotReady({ type, reason });
    if (group === undefined || group.isLeaving) throw fail('the type was deleted meanwhile');
    if (end?.outcome === 'rolledBack' && end.since === since) throw fail(`the code was rolled back: ${end.reason}`);
    if (group.reason !== undefined && performance.now() >= placedByMs) throw fail(group.reason);
    const { agents, replicas, active } = group;
    ready = { version, agents };
    if (rollout !== undefined) return `version ${rollout.to} is still being rolled out`;
    return agents.length === replicas && active === replicas ? undefined : `${active} of ${replicas} agents answer`;
  });
  return ready;
}

/** Creates a type of flows with its group, or brings both to what the deployment says. */
export async function deployFlows(api: Api, deployment: FlowDeployment) {
  const { type, placement, consent } = deployment;
  const endMs = performance.now() + readyWithinMs;
  const { group, known } = await settled(api, type, endMs);
  const source = await sourceFor(api, deployment, known);
  refuseAbove(limits.sourceBytesMax, Buffer.byteLength(source), '"flows"');
  // A group that was scaled to nothing would run no flows.
  const replicas = placement.replicas ?? (group?.replicas || replicasDefault);
  const spec = specOf(deployment, group);
  const hasAgents = (known?.agents.length ?? 0) > 0;
  const isGroupSame = group?.replicas === replicas && isDeepStrictEqual(agentSpecOf(group), spec);
  const isGroupSet = !isGroupSame || (!hasAgents && source !== known?.source);
  if (isGroupSet) {
    const size = { group: type, replicas, ifReplicas: group?.replicas ?? 0 };
    await perform(api, { type: 'setGroup', ...size, ...consent, ...spec, ...(!hasAgents && { source }) });
  }
  let changed = isGroupSet;
  try {
    // The log also knows of agents that an earlier rollout has left behind.
    const upgraded = hasAgents
      ? await perform(api, { type: 'upgrade', agentType: type, source }).catch(unless('typeUnchanged'))
      : undefined;
    changed ||= upgraded !== undefined;
    const { version, agents } = await untilReady(api, type, upgraded?.type.rollout?.since, endMs);
    return { type, version, changed, agents };
  } catch (error) {
    throw changed ? afterChange(type, error) : error;
  }
}

/** Deletes the group of a type of flows, and the agents of the type that were deployed beside it. */
async function deleteFlows(api: Api, type: string, consent: DeletionConsent) {
  const [named, known] = await Promise.all([groupOf(api, type), deployedAs(api, type)]);
  const group = named?.agentType === type ? named : undefined;
  const agents = known?.agents.map(({ id }) => id) ?? [];
  if (known === undefined || (group === undefined && agents.length === 0)) throw flowErrors.flowUnknown({ flow: type });
  const groups = (await perform(api, { type: 'groups', consistency })).filter(({ agentType }) => agentType === type);
  let changed = false;
  // The first request answers for the work of all agents, so that a refusal leaves the type whole.
  const staying = agents.filter((id) => !groups.some((each) => each.isLeaving && each.agents.includes(id)));
  const guarded = (): DeletionConsent => ({
    ...consent,
    along: changed ? [] : staying.slice(0, deletionLimits.agentsMax),
  });
  try {
    for (const { group, replicas } of groups) {
      await perform(api, { type: 'deleteGroup', group, ifReplicas: replicas, ...guarded() }).catch(
        unless('groupUnknown'),
      );
      changed = true;
    }
    for (const agent of agents.filter((id) => !groups.some((each) => each.agents.includes(id)))) {
      await perform(api, { type: 'delete', agent, ...guarded() }).catch(unless('agentUnknown'));
      changed = true;
    }
  } catch (error) {
    throw changed ? errors.outcomeUnknown({ what: `deletion of all agents of "${type}"` }) : error;
  }
  return { type, agents };
}

const { Optional: maybe } = Type;
const closed = { additionalProperties: false };

const FlowSpecBody = Type.Object(
  {
    name: text(),
    description: maybe(text()),
    parallel: maybe(number()),
    keepMs: maybe(number()),
    budget: maybe(Type.Object({ tokens: maybe(number()), usd: maybe(number()), onLimit: maybe(text()) }, closed)),
    schedule: maybe(
      Type.Object({ cron: text(), timeZone: maybe(text()), input: text('JSON'), missed: maybe(text()) }, closed),
    ),
    a2a: maybe(flag()),
  },
  closed,
);

const { strategy, capabilities, constraints, holders, together, priority, preempt } = GroupBody.properties;

export const FlowsBody = Type.Object(
  {
    code: Type.Object(
      {
        blob: text('from `POST /api/v1/blobs`'),
        runtime: Type.Enum(['node', 'python3']),
      },
      closed,
    ),
    flows: list(FlowSpecBody, 'as the executor reports them for this code; the main flow comes first'),
    replicas: maybe(
      Type.Integer({
        minimum: 1,
        maximum: limits.deployCountMax,
        description: `number of agents that keep the runs; ${replicasDefault} for a new type`,
      }),
    ),
    strategy,
    capabilities,
    constraints,
    holders,
    together,
    priority,
    preempt,
  },
  closed,
);
export type FlowsBody = Static<typeof FlowsBody>;

export const FlowsDeployed = Type.Object({
  type: text(),
  version: number(),
  changed: flag('false if the cluster had this code and these settings'),
  agents: list(text()),
});
export type FlowsDeployed = Static<typeof FlowsDeployed>;

const ofType = { type: described(Id, 'name of the type'), force: consentFields.force };
const typeRoute = { url: `${flowsBase}/:flow`, path: ['type'], query: ['force'] } as const;

/** Throws `bodyMalformed` unless agents could run the flows. */
async function checkManifest(api: Api, manifest: Manifest): Promise<void> {
  const wrong = whatIsWrongWithManifest(manifest);
  if (wrong !== undefined) throw errors.bodyMalformed({ reason: wrong });
  for (const { name, schedule } of manifest.flows) {
    const why = schedule && (await api.host.schedules()).whatIsWrongWithSchedule(schedule, Date.now());
    if (why !== undefined) throw errors.bodyMalformed({ reason: `the schedule of the flow "${name}": ${why}` });
  }
  await api.host.blobs.hold(manifest.code.blob);
}

/** The routes that create, change and delete a type of flows. */
export const flowDeployRoutes: readonly Route[] = [
  defineRoute(
    section,
    { ...ofType, body: FlowsBody },
    {
      ...typeRoute,
      method: 'PUT',
      summary: 'Deploys a type of flows, or new code for it',
      description:
        'Answers when all agents of the type run this code. Omitted fields keep their values. Runs go on with the code ' +
        'that they began with. With fewer `replicas` the youngest agents retire: they take no new runs, and go when their ' +
        'last run has expired. With `force` they are deleted at once, with their runs.',
      answer: FlowsDeployed,
      errors: [
        'commandInvalid',
        'blobUnknown',
        'workUnfinished',
        'flowsNotReady',
        'groupChanged',
        'versionsTooMany',
        'strategyUnknown',
      ],
      wholeBody: 'body',
      async handle({ type, force, body: { code, flows, ...placement } }, api) {
        const manifest = { code: { blob: code.blob, runtime: code.runtime }, flows } as Manifest;
        await checkManifest(api, manifest);
        return deployFlows(api, { type, manifest, placement, consent: consentIn(force) });
      },
    },
  ),
  defineRoute(section, ofType, {
    ...typeRoute,
    method: 'DELETE',
    summary: 'Deletes a type of flows with its agents and their runs',
    answer: Type.Object({ type: text(), agents: list(text(), 'they end one after the other') }),
    errors: ['flowUnknown', 'workUnfinished', 'groupChanged'],
    handle: ({ type, force }, api) => deleteFlows(api, type, consentIn(force)),
  }),
];
