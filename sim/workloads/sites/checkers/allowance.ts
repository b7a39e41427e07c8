import type { CodeSpec } from '../../../../node/agents/model/agent-spec.ts';
import { decodeFrame, type HomeFrame, homeFrames } from '../../../../node/features/sites/link/frames.ts';
import type { Allowance, Order, OrderOf } from '../../../../node/features/sites/model.ts';
import type { Report } from '../../../../node/kernel/interface/effect.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { type Observer, Violation } from '../../../engine/checker.ts';
import { builtinCodeOf, builtinType, home, onEntry, ownAgent, type SitesChecker } from './sites-checker.ts';

type Switch = 'tasks' | 'stateReads';

/** The operations that `--state-reads` covers. */
const reads: ReadonlySet<Operation['type']> = new Set(['state', 'rows', 'history', 'output', 'mailbox']);

/** A site as its log and its frames show it. */
interface Premises {
  allow: Allowance;
  /** The orders that have arrived, by the id of their directive. */
  orders: Map<string, Order>;
  /** The wanted number of agents of each group of home, and 1 for each agent that has moved in. */
  groups: Map<string, number>;
  /** The last order that has deployed each group. */
  deployed: Map<string, OrderOf<'deploy'>>;
  /** The deployed agents that are not deleted yet. */
  members: Set<string>;
  /** The moment since which the owner refuses a kind of request. */
  refusedSince: Partial<Record<Switch, number>>;
  /** Tasks that the site's own users have sent. */
  ownTasks: Set<string>;
  hasParted?: true;
  /** Whose code the built-in type has. The first order of that type decides it. */
  builtinFrom?: 'site' | 'home';
}

/**
 * Nothing happens at a site that its owner has refused. A directive is applied only if the allowance at that index of
 * the log covers it. A task or a read that home sends after the owner's refusal has no effect while the refusal lasts.
 * Home never reaches the owner's agent, and no agent at all once the site has parted. A built-in type that the owner
 * offers runs with the site's code. A refusal names an option of the owner only if the allowance does not cover the
 * order.
 */
export class AsAllowed implements SitesChecker {
  readonly name = 'anytime-as-allowed';
  readonly #initial: Allowance;
  readonly #codeOf: typeof builtinCodeOf;
  readonly #sites = new Map<string, Premises>();
  /** Counts what has happened, in place of a clock. */
  #moment = 0;
  /** When home first sent each task, and each read, by its request. */
  readonly #asked = new Map<string, number>();

  /** `initial`: what the owners allow as they join. `codeOf`: the code of the built-in type at a node. */
  constructor(initial: Allowance, codeOf = builtinCodeOf) {
    this.#initial = initial;
    this.#codeOf = codeOf;
  }

  at(cluster: string): Observer {
    if (cluster === home) return this.#atHome();
    const site: Premises = {
      allow: this.#initial,
      orders: new Map(),
      groups: new Map(),
      deployed: new Map(),
      members: new Set(),
      refusedSince: {},
      ownTasks: new Set(),
    };
    this.#sites.set(cluster, site);
    const { reported } = onEntry((report) => this.#onEntry(cluster, site, report));
    return {
      reported,
      // An allowance holds once its entry is applied, while its report may still wait for the node's disk.
      queued: (node, effect) => {
        if (effect.type === 'report') reported(node, effect.report);
      },
      did: (node, effect) => {
        if (effect.type !== 'startAgent' || effect.agentType !== builtinType || site.builtinFrom !== 'site') return;
        // The ids of a cluster's nodes have the same first character.
        if (!effect.source.startsWith(this.#codeOf(node.charAt(0))))
          throw new Violation(
            this.name,
            `${node} starts ${effect.agent} with "${effect.source}", not with the site's code`,
          );
      },
      happened: (_node, event) => {
        const frame = event.type === 'linkFrame' && decodeFrame<HomeFrame>(event.bytes, homeFrames);
        if (typeof frame !== 'object' || frame.type !== 'receipt') return;
        for (const { id, order } of frame.receipt.intents) site.orders.set(id, order);
      },
      asked: (_node, _request, operation) => {
        if (operation.type === 'task') site.ownTasks.add(`${operation.agent} ${operation.task}`);
      },
      began: (node, agent, task) => {
        const key = `${agent} ${task}`;
        if (!site.ownTasks.has(key)) this.#judgeRequest(site, 'tasks', key, agent, `${node} runs ${task} of ${agent}`);
      },
    };
  }

  #atHome(): Observer {
    /** Only a name with its site says where a read is served. */
    const partsOf = (operation: Operation): string[] => ('agent' in operation ? operation.agent.split(':') : []);
    return {
      asked: (_node, request, operation) => {
        const key = operation.type === 'task' ? `${partsOf(operation).at(-1)} ${operation.task}` : request;
        const isWatched = operation.type === 'task' || reads.has(operation.type);
        if (isWatched && !this.#asked.has(key)) this.#asked.set(key, ++this.#moment);
      },
      answered: (node, request, operation, { ok }) => {
        const [name = '', agent = ''] = partsOf(operation);
        const site = this.#sites.get(name);
        if (site === undefined || !reads.has(operation.type) || !ok) return;
        this.#judgeRequest(
          site,
          'stateReads',
          request,
          agent,
          `${node} has read the ${operation.type} of ${name}:${agent}`,
        );
      },
    };
  }

  #judgeRequest({ refusedSince }: Premises, kind: Switch, key: string, agent: string, what: string): void {
    const asked = this.#asked.get(key);
    if (asked === undefined) return;
    if (agent === ownAgent) throw new Violation(this.name, `${what} for home, though that agent is the owner's`);
    if (asked > (refusedSince[kind] ?? Number.POSITIVE_INFINITY))
      throw new Violation(this.name, `${what}, though home asked after the owner had refused ${kind}`);
  }

  #onEntry(name: string, site: Premises, { index, kind, text, details }: Report): void {
    if (kind === 'homeAllowanceSet' && !site.hasParted) {
      site.allow = details['allow'] as Allowance;
      for (const each of ['tasks', 'stateReads'] as const) {
        if (site.allow[each]) delete site.refusedSince[each];
        else site.refusedSince[each] ??= ++this.#moment;
      }
    }
    if (kind === 'homeLeft') {
      site.hasParted = true;
      for (const each of ['tasks', 'stateReads'] as const) site.refusedSince[each] ??= ++this.#moment;
    }
    if (kind === 'agentsCreated') for (const agent of (details['agents'] ?? []) as string[]) site.members.add(agent);
    if (kind === 'agentDeleted') site.members.delete(String(details['agent']));
    const asked = site.orders.get(String(details['intentId']));
    const order = kind === 'intentRefused' ? undefined : asked;
    if (asked && !order && isWronglyRefused(site, asked, text, this.#codeOf(name)))
      throw new Violation(this.name, `entry ${index} of ${name} refuses what the owner allows: ${text}`);
    const code = order && builtinIn(order);
    if (code !== undefined)
      site.builtinFrom ??= code.source !== undefined && !site.allow.types.includes(builtinType) ? 'home' : 'site';
    const wrong = order && (whyNot(site, order, this.#codeOf(name)) ?? whyNotCovered(site, order));
    if (wrong !== undefined)
      throw new Violation(this.name, `entry ${index} of ${name} applies an order to ${order?.kind}, though ${wrong}`);
    if (order?.kind === 'deploy') site.deployed.set(order.group, order);
    if (order?.kind === 'deploy' || order?.kind === 'scale') site.groups.set(order.group, order.replicas);
    else if (order?.kind === 'moveArrive') site.groups.set(order.agent.name, 1);
    else if (order?.kind === 'delete' || (order?.kind === 'moveEnd' && !order.runs)) site.groups.delete(order.name);
  }
}

/** Whether the text of a refusal names an option of the owner, though the allowance covers the order. */
function isWronglyRefused(site: Premises, order: Order, text: string, ownCode: string): boolean {
  if (/--(runtimes|resources)/.test(text)) return whyNotCovered(site, order) === undefined;
  if (text.includes('--agents') && isCrowded(site, order)) return false;
  return /--(agents|code|moves-)/.test(text) && whyNot(site, order, ownCode) === undefined;
}

/** `--agents` also limits the number of groups, and stops upgrades while home has more agents than it allows. */
function isCrowded({ allow, groups, deployed, members }: Premises, order: Order): boolean {
  if (order.kind === 'upgrade') return [...groups.values()].reduce((sum, count) => sum + count, 0) > allow.agentsMax;
  if (order.kind !== 'deploy' || groups.has(order.group)) return false;
  // A deleted group counts until its last agent is deleted.
  const exists = (name: string): boolean =>
    groups.has(name) || members.values().some((id) => id.startsWith(`${name}-`));
  return [...deployed.keys()].filter(exists).length >= allow.agentsMax;
}

/** The code that an order brings for the built-in type, if any; undefined for other types. */
function builtinIn(order: Order): { source?: string | undefined } | undefined {
  if (order.kind === 'moveArrive') return order.code.type === builtinType ? order.code : undefined;
  return order.kind === 'deploy' && order.agentType === builtinType ? order : undefined;
}

/** Why the allowed runtimes and resources do not cover an order. Only deployed groups reserve resources. */
function whyNotCovered({ allow, groups, deployed }: Premises, order: Order): string | undefined {
  if (order.kind === 'delete' || order.kind === 'moveEnd' || order.kind === 'moveSeal') return undefined;
  if (order.kind === 'scale' && order.replicas <= (groups.get(order.group) ?? 0)) return undefined;
  const code: CodeSpec =
    order.kind === 'scale' ? (deployed.get(order.group) ?? {}) : order.kind === 'moveArrive' ? order.code : order;
  const runtime = code.remote ? 'remote' : code.container ? 'container' : code.interpreter ? 'process' : 'worker';
  if (!allow.runtimes.includes(runtime)) return `the owner does not allow the runtime ${runtime}`;
  const counts = new Map('group' in order ? [...groups, [order.group, order.replicas]] : groups);
  for (const resource of ['cpu', 'memory'] as const) {
    let total = 0;
    for (const [group, count] of counts) {
      const spec = order.kind === 'deploy' && order.group === group ? order : deployed.get(group);
      const { cpus = 0, memoryMb = 0 } = spec?.container ?? {};
      const limit = resource === 'cpu' ? 1_000 * cpus : memoryMb;
      total += count * Math.max(spec?.constraints?.resources?.[resource] ?? 0, limit);
    }
    const most = allow.resources[resource] ?? 0;
    if (total > most) return `that makes ${total} of ${resource}, and the owner allows ${most}`;
  }
  return undefined;
}

/** All types but the built-in one have code from home. */
function whyNot({ allow, groups, builtinFrom }: Premises, order: Order, ownCode: string): string | undefined {
  if (order.kind === 'delete') return order.name === ownAgent ? `${ownAgent} is the owner's` : undefined;
  if (order.kind === 'moveEnd') return undefined;
  if (order.kind === 'moveSeal') return allow.movesOut ? undefined : 'the owner lets no agent move out';
  if (order.kind === 'moveArrive' && !allow.movesIn) return 'the owner lets no agent move in';
  if (order.kind === 'scale' && order.replicas <= (groups.get(order.group) ?? 0)) return undefined;
  const isOffered = allow.types.includes(builtinType);
  const code = builtinIn(order);
  // An order that brings the very code of the site may also count as one with code from home.
  const isOfSite = code !== undefined && builtinFrom === 'site' && (isOffered || code.source !== ownCode);
  if (isOfSite && !isOffered) return `the owner does not offer the type ${builtinType}`;
  if (!isOfSite && !allow.code) return 'the owner allows no code from home';
  if (order.kind === 'upgrade') return undefined;
  const [name, count] = order.kind === 'moveArrive' ? [order.agent.name, 1] : [order.group, order.replicas];
  const agents = [...groups].reduce((sum, [group, replicas]) => sum + (group === name ? 0 : replicas), count);
  return agents > allow.agentsMax ? `that makes ${agents} agents, and the owner allows ${allow.agentsMax}` : undefined;
}
