import type { Context } from '../../kernel/interface/context.ts';
import type { LoadBoard } from '../../kernel/membership/load-board.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { textHash } from '../../lib/text.ts';
import type { Address, Unsent } from '../model/mailbox.ts';
import { canBecomeActive, isActive, isAnswering, isInert } from '../registry/availability.ts';
import { isOrphan } from '../registry/topics.ts';

const changing: ReadonlySet<string> = new Set([
  'agentsRestoring',
  'agentsCreated',
  'agentDeleted',
  'restoreResumed',
  'groupSet',
  'homeLeft',
  'sitesRestored',
]);

/** Number of tasks that wait for an agent, as far as this node knows. */
type WaitingFor = (agent: string) => number;

/** The name of a type has no space. */
const typeOnSide = (type: string, isGuest: boolean): string => (isGuest ? `${type} of guests` : type);

const noneUnsent: Unsent = () => 0;
/** Maximum number of agents of a type that are compared for one message. */
const comparedMax = 64;
/** Time within which a message reaches its receiver and is counted there, in ms. */
const recentMs = 1_000;

/** Counts the messages that this node has addressed to each agent within the last `recentMs`. */
class RecentChoices {
  readonly #context: Context;
  readonly #counts = new Map<string, number>();
  #sinceMs = 0;

  constructor(context: Context) {
    this.#context = context;
  }

  of(agent: string): number {
    return this.#counts.get(agent) ?? 0;
  }

  add(agent: string): void {
    const { nowMs } = this.#context;
    if (nowMs - this.#sinceMs >= recentMs) {
      this.#counts.clear();
      this.#sinceMs = nowMs;
    }
    this.#counts.set(agent, this.of(agent) + 1);
  }
}

/**
 * Finds the agents that an address means. The agents of a type are cached until agents are created or deleted.
 */
export class Addressing {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #loads: LoadBoard;
  readonly #waitingFor: WaitingFor;
  readonly #byType = new Map<string, string[]>();
  /** The result of `#answeringOf` for each type, according to the log up to an index. */
  readonly #answeringAgents = new Map<string, { index: number; agents: string[] }>();
  readonly #recent: RecentChoices;

  constructor(context: Context, state: ClusterState, loads: LoadBoard, waitingFor: WaitingFor) {
    this.#context = context;
    this.#state = state;
    this.#loads = loads;
    this.#waitingFor = waitingFor;
    this.#recent = new RecentChoices(context);
  }

  /** `kind`: the kind of event that an applied command made. */
  onApplied(kind: string): void {
    if (changing.has(kind)) this.forget();
  }

  /** Clears the caches after agents were created or deleted. */
  forget(): void {
    this.#byType.clear();
    this.#answeringAgents.clear();
  }

  /**
   * The agents that an address means now, at most one of a type; empty if there are none. A guest reaches only
   * guests, and a type means the agents on the sender's side.
   */
  resolve(to: Address, unsent = noneUnsent, from = ''): string[] {
    const { federation } = this.#state;
    const isGuest = federation.guests.has(from);
    const found = this.#resolve(to, unsent, isGuest);
    return isGuest ? found.flatMap((name) => federation.guestNamed(name) ?? []) : found;
  }

  #resolve(to: Address, unsent: Unsent, isGuest: boolean): string[] {
    if (typeof to === 'string') return [to];
    if ('topic' in to) {
      const subscribers = this.#state.agents.ofTopic(to.topic).flatMap((agent) => (isInert(agent) ? [] : agent.id));
      return subscribers.filter((agent) => !isOrphan(this.#state, agent));
    }
    if (!('type' in to))
      return this.#state.modules.systemTypes.flatMap(({ relay }) => relay?.resolve(this.#state, to) ?? []);
    const type = typeOnSide(to.type, isGuest);
    const agents = this.#byType.get(type) ?? this.#ofType(to.type, isGuest);
    const { key } = to;
    const chosen = key === undefined ? this.#leastBusy(type, agents, unsent) : chosenBy(key, agents);
    return chosen === undefined ? [] : [chosen];
  }

  #ofType(type: string, isGuest: boolean): string[] {
    const { agents, federation } = this.#state;
    const ids = agents
      .ofType(type)
      .filter((agent) => !isInert(agent) && agent.retiredAt === undefined)
      .flatMap(({ id }) => (federation.guests.has(id) === isGuest ? id : []));
    // Senders may name any type, so only those with agents are cached.
    if (ids.length > 0) this.#byType.set(typeOnSide(type, isGuest), ids);
    return ids;
  }

  /**
   * Chooses the agent with the fewest tasks ahead, of all that answer or, in a large type, of some in a row from a
   * random place. Among equals, agents that got the fewest messages in the last moment come first; of two of them,
   * drawn at random, the one on the less busy node is chosen. Senders on other nodes choose at the same time and must
   * not all choose the same agent (Mitzenmacher 2001).
   */
  #leastBusy(type: string, agents: readonly string[], unsent: Unsent): string | undefined {
    const some = this.#drawRow(agents);
    let answering: readonly string[] = this.#filter(some, isAnswering);
    // Only in this case all agents of the type are checked, which may be thousands.
    if (answering.length === 0) answering = this.#drawRow(this.#answeringOf(type, agents));
    if (answering.length === 0) return some[0];
    const idlest = lowest(answering, (id) => this.#tasksAheadAt(id) + unsent(id));
    const [one, other] = this.#drawTwo(lowest(idlest, (id) => this.#recent.of(id)));
    const chosen = one !== undefined && other !== undefined && this.#hasLess(other, one) ? other : one;
    if (chosen !== undefined) this.#recent.add(chosen);
    return chosen;
  }

  /** Draws agents that follow each other in the list, from a random place; all agents if there are few. */
  #drawRow(agents: readonly string[]): readonly string[] {
    const first = Math.floor(this.#context.random() * agents.length);
    const row = agents.slice(first, first + comparedMax);
    return [...row, ...agents.slice(0, Math.min(first, comparedMax - row.length))];
  }

  /** Draws two different agents, if there are two. */
  #drawTwo(agents: readonly string[]): readonly string[] {
    const first = Math.floor(this.#context.random() * agents.length);
    const step = 1 + Math.floor(this.#context.random() * (agents.length - 1));
    return agents.length < 2 ? agents : [first, (first + step) % agents.length].flatMap((i) => agents[i] ?? []);
  }

  /**
   * Number of tasks ahead of a new one. Tasks that this node has sent are counted exactly; for those of other senders,
   * the node knows only how many tasks wait at the agent's host.
   */
  #tasksAheadAt(id: string): number {
    const host = this.#hostOf(id);
    const known = this.#waitingFor(id);
    const load = host === this.#context.self ? undefined : this.#loads.of(host);
    return load === undefined ? known : Math.max(known, Math.floor(load.queueDepth / Math.max(1, load.agents)));
  }

  #filter(ids: readonly string[], holds: typeof isActive): string[] {
    return ids.filter((id) => {
      const agent = this.#state.agents.get(id);
      return agent !== undefined && holds(this.#state, agent);
    });
  }

  /**
   * The agents of a type that answer, or else those that have their state and a host, or else those that are being
   * recovered. A message keeps its receiver, and a crash loop or a recovery ends soon, while lost replicas may never
   * return.
   */
  #answeringOf(type: string, agents: readonly string[]): readonly string[] {
    const { index } = this.#state;
    const known = this.#answeringAgents.get(type);
    if (known?.index === index) return known.agents;
    let answering = this.#filter(agents, isAnswering);
    if (answering.length === 0) answering = this.#filter(agents, isActive);
    if (answering.length === 0) answering = this.#filter(agents, canBecomeActive);
    this.#answeringAgents.set(type, { index, agents: answering });
    return answering;
  }

  #hasLess(one: string, other: string): boolean {
    return this.#loadOf(this.#hostOf(one)) < this.#loadOf(this.#hostOf(other));
  }

  #hostOf(id: string): NodeId {
    return this.#state.agents.get(id)?.placement?.host ?? '';
  }

  #loadOf(node: NodeId): number {
    const load = this.#loads.of(node);
    return load === undefined ? 0 : load.queueDepth + load.cpu;
  }
}

/** All agents with the lowest value. */
function lowest(agents: readonly string[], valueOf: (agent: string) => number): string[] {
  let least = Number.POSITIVE_INFINITY;
  let found: string[] = [];
  for (const agent of agents) {
    const value = valueOf(agent);
    if (value < least) found = [];
    if (value <= least) found.push(agent);
    least = Math.min(least, value);
  }
  return found;
}

/**
 * Rendezvous hashing: a key keeps its agent as long as the agent exists, and when an agent is deleted, only its keys
 * move (Thaler and Ravishankar 1998).
 */
function chosenBy(key: string, agents: readonly string[]): string | undefined {
  let best: string | undefined;
  let bestWeight = -1;
  for (const agent of agents) {
    const weight = textHash(`${key} ${agent}`);
    if (weight > bestWeight || (weight === bestWeight && best !== undefined && agent < best)) {
      best = agent;
      bestWeight = weight;
    }
  }
  return best;
}
