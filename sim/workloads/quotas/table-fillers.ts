import { type KvQuotas, kvLimits } from '../../../node/features/kv/module.ts';
import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import { limits, type Quotas } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import { RetryingClient, retried } from '../../world/clients.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';
import type { RegistrantProgram } from '../registrants/program.ts';

const keyPrefix = 'fill-';
/** Number of unanswered requests at one node. More would refill the space long after the faults. */
const underWayMax = 8;
const writeEveryMsMax = 150;
const sweepEveryMs = 500;

/**
 * A client that fills the key-value space during the faults, and then overwrites and deletes keys at the limit. It
 * deletes its keys as soon as the faults end, since other clients need capacity. `anytime-kv-quota` judges the answers.
 */
export class KeyFiller implements Participant {
  readonly #world: World;
  readonly #quotas: KvQuotas;
  readonly #random: Random;
  readonly #client: RetryingClient;
  readonly #underWay = new Map<NodeId, number>();
  /** The keys that the client believes to exist. */
  readonly #keys: string[] = [];
  #count = 0;
  /** Whether the last write was refused for lack of capacity. */
  #isFull = false;
  #isFinishing = false;
  #isSwept = false;
  entryNodes: readonly NodeId[] | undefined;

  constructor(world: World, quotas: Quotas) {
    this.#world = world;
    this.#quotas = { ...kvLimits, ...quotas };
    this.#random = world.random.fork('key filler');
    const entryNodes = () => this.entryNodes;
    this.#client = new RetryingClient({ world, random: this.#random, askedAgain: retried, entryNodes });
  }

  begin(untilMs: number): void {
    const { kvKeysMax } = this.#quotas;
    // The log stands still during most of the faults, so nearly all keys are written before the first one strikes.
    if (kvKeysMax < kvLimits.kvKeysMax)
      for (let i = underWayMax; i < kvKeysMax; i++) this.#change(this.#random.pick(this.#world.nodes));
    this.#fill(untilMs);
  }

  #fill(untilMs: number): void {
    const world = this.#world;
    if (world.nowMs >= untilMs) return this.#sweep();
    const node = this.#random.pick(world.nodes);
    const count = Math.min(this.#isFull ? 2 : underWayMax, underWayMax - (this.#underWay.get(node) ?? 0));
    for (let i = 0; i < count; i++) this.#change(node);
    world.timeline.after(this.#random.between(0, writeEveryMsMax), () => this.#fill(untilMs));
  }

  finish(withinMs: number): void {
    this.#isFinishing = true;
    this.#world.runUntil(() => this.#isSwept, withinMs, 'the deletion of the keys that filled the space', progress);
  }

  /** Writes a value that fills the space exactly, and one with a byte more: a count that is off by one byte shows. */
  judge(withinMs: number): void {
    const ask = (operation: Operation): Outcome => this.#client.awaitOutcome(operation, withinMs, progress);
    const keys = keysIn(ask({ type: 'kvList', prefix: '', consistency: 'linearizable' }));
    const freeBytes = keys.reduce(
      (left, { key, bytes }) => left - key.length - bytes,
      this.#quotas.kvBytesMax - keyPrefix.length,
    );
    if (freeBytes < 0 || freeBytes >= kvLimits.valueBytesMax) return;
    for (const bytes of [freeBytes, freeBytes + 1])
      ask({ type: 'kvPut', key: keyPrefix, value: new Uint8Array(bytes) });
    ask({ type: 'kvDelete', key: keyPrefix });
  }

  #change(node: NodeId): void {
    const random = this.#random;
    const keys = this.#keys;
    const isOld = keys.length > 0 && random.chance(this.#isFull ? 0.6 : 0.1);
    const key = (isOld && keys.splice(random.below(keys.length), 1)[0]) || `${keyPrefix}${++this.#count}`;
    const { kvBytesMax } = this.#quotas;
    const value = new Uint8Array(
      random.below(kvBytesMax < kvLimits.kvBytesMax ? kvBytesMax / random.pick([4, 32]) : 4),
    );
    const operation: Operation =
      isOld && random.chance(0.5) ? { type: 'kvDelete', key } : { type: 'kvPut', key, value };
    this.#underWay.set(node, (this.#underWay.get(node) ?? 0) + 1);
    this.#world.request(node, operation, ({ outcome }) => {
      this.#underWay.set(node, (this.#underWay.get(node) ?? 0) - 1);
      if (outcome === undefined || operation.type !== 'kvPut') return;
      if (outcome.ok || isOld) keys.push(key);
      if (!isOld) this.#isFull = !outcome.ok && outcome.error.code === 'kvFull';
    });
  }

  /** Deletes the client's keys again and again: a write may have waited at a node that was cut off. */
  #sweep(): void {
    const isLast = this.#isFinishing;
    this.#client.ask({ type: 'kvList', prefix: keyPrefix, consistency: 'linearizable' }, (outcome) => {
      const keys = keysIn(outcome);
      this.#isSwept = isLast && keys.length === 0;
      if (this.#isSwept) return;
      let workers = underWayMax;
      const deleteNext = (): void => {
        const next = keys.pop();
        if (next !== undefined) this.#client.ask({ type: 'kvDelete', key: next.key }, deleteNext);
        else if (--workers === 0) this.#world.timeline.after(sweepEveryMs, () => this.#sweep());
      };
      for (let i = 0; i < underWayMax; i++) deleteNext();
    });
  }
}

const progress = 'eventually-progress';
const keysIn = (outcome: Outcome) => (outcome.ok ? [...(outcome.result as Results['kvList']).keys] : []);

export const typeFillings = ['groups', 'restores'] as const;

const name = 'eventually-room';
const typePrefix = 'spare-';
const groups = ['shelf-1', 'shelf-2', 'shelf-3'];
const everyMsMax = 600;
const list = { type: 'agentTypes', consistency: 'linearizable' } as const;
const needs = { strategy: 'least_loaded', capabilities: [], holders: 1 };

/** An empty group may change its type, so one command both defines a type and leaves another one unused. */
const groupOf = (group: string, agentType: string, source?: string): Operation => ({
  type: 'setGroup',
  group,
  agentType,
  replicas: 0,
  ...needs,
  ...(source !== undefined && { source }),
});

/** The checkpoint never follows, so the agent uses its type without running. */
const restoreOf = (agent: string, type: string): Operation => ({
  type: 'restoreAgents',
  id: `backup-of-${type}`,
  above: 0,
  code: { type, version: 1, source: 'simulated' },
  agents: [{ name: agent, ...needs, step: { epoch: 1, sequence: 1 }, formerly: [] }],
});

const typesIn = (outcome: Outcome | undefined): string[] | undefined =>
  outcome?.ok ? (outcome.result as Results['agentTypes']).map(({ type }) => type) : undefined;

/**
 * A client that keeps the table of types full of unused ones during the faults. It brings further types by groups and
 * restores, and at the same moment uses the oldest ones again. `anytime-type-quota` judges the answers.
 */
export class TypeFiller implements Participant {
  readonly agents: readonly string[];
  readonly #world: World;
  readonly #ledger: Ledger;
  readonly #typesMax: number;
  readonly #random: Random;
  readonly #client: RetryingClient;
  /** The nodes that have not answered the last request for the list. */
  readonly #waiting = new Set<NodeId>();
  /** The type that each group or agent was to use last. */
  readonly #used = new Map<string, string>();
  #count = 0;
  #isJudging = false;
  entryNodes: readonly NodeId[] | undefined;

  constructor(world: World, ledger: Ledger, filling: (typeof typeFillings)[number], quotas: Quotas) {
    this.agents = filling === 'restores' ? ['unpacked-1', 'unpacked-2'] : [];
    this.#world = world;
    this.#ledger = ledger;
    this.#typesMax = quotas.typesMax ?? limits.typesMax;
    this.#random = world.random.fork('type filler');
    const entryNodes = () => this.entryNodes;
    this.#client = new RetryingClient({ world, random: this.#random, askedAgain: retried, entryNodes });
  }

  begin(untilMs: number): void {
    const world = this.#world;
    if (world.nowMs >= untilMs) return this.#sweep();
    const node = this.#random.pick(world.nodes);
    if (!this.#waiting.has(node)) {
      this.#waiting.add(node);
      world.request(node, list, ({ outcome }) => {
        this.#waiting.delete(node);
        const types = typesIn(outcome);
        if (types === undefined || world.nowMs >= untilMs) return;
        for (const operation of this.#changes(types)) world.request(node, operation);
      });
    }
    world.timeline.after(this.#random.between(0, everyMsMax), () => this.begin(untilMs));
  }

  #changes(types: readonly string[]): Operation[] {
    const random = this.#random;
    const define = (group: string): Operation => groupOf(group, this.#use(group), 'simulated');
    if (types.length < this.#typesMax)
      return Array.from({ length: this.#typesMax - types.length }, () => define(random.pick(groups)));
    const used = new Set(this.#used.values());
    const [oldest] = types.filter((type) => type.startsWith(typePrefix) && !used.has(type)).sort();
    const changeOf = (user: string): Operation => {
      if (this.#ledger.agents.has(user)) return { type: 'delete', agent: user, force: true };
      const again = random.chance(0.4) ? oldest : undefined;
      if (this.agents.includes(user)) return restoreOf(user, this.#use(user, again));
      return again === undefined ? define(user) : groupOf(user, this.#use(user, again));
    };
    return random
      .shuffle([...groups, ...this.agents])
      .slice(0, 1 + random.below(3))
      .map(changeOf);
  }

  /** Without `type`, a new one is used. The names of types are in the order of their age. */
  #use(user: string, type = `${typePrefix}${String(++this.#count).padStart(6, '0')}`): string {
    this.#used.set(user, type);
    return type;
  }

  /**
   * Deletes the client's agents, since a backup is partial while one waits for its checkpoint. A restore may have waited at
   * a node that was cut off, so the client keeps looking.
   */
  #sweep(): void {
    if (this.#isJudging) return;
    const again = (): void => this.#world.timeline.after(sweepEveryMs, () => this.#sweep());
    const agent = this.agents.find((one) => this.#ledger.agents.has(one));
    if (agent === undefined) again();
    else this.#client.ask({ type: 'delete', agent, force: true }, again);
  }

  /** Uses every place of the table, so that a further type must be refused, and then frees one. */
  judge(withinMs: number): void {
    const ask = (operation: Operation): Outcome => this.#client.awaitOutcome(operation, withinMs, name);
    const expect = (holds: boolean, what: string): void => {
      if (!holds) throw this.#world.failure(what, new Violation(name, what));
    };
    const declared: string[] = [];
    const isDeclared = (group: string): boolean => ask(groupOf(group, this.#use(group), 'simulated')).ok;
    this.#isJudging = true;
    while (isDeclared(`full-${declared.length}`)) {
      declared.push(`full-${declared.length}`);
      expect(declared.length <= this.#typesMax, `groups use more than ${this.#typesMax} types`);
    }
    ask(list);
    ask({ type: 'deleteGroup', group: declared.pop() ?? 'full-0', force: true });
    const [agent] = this.agents;
    const last =
      agent === undefined
        ? groupOf('shelf-last', this.#use('shelf-last'), 'simulated')
        : restoreOf(agent, this.#use(agent));
    const outcome = ask(last);
    expect(outcome.ok, `${last.type} finds no room in place of an unused type: ${outcome.ok || outcome.error.message}`);
    ask(list);
    if (agent !== undefined) ask({ type: 'delete', agent, force: true });
    // The last phases of a run bring further types.
    for (const group of declared) ask({ type: 'deleteGroup', group, force: true });
  }
}

/**
 * An operator who drains all nodes in the `via` of a registrant again and again, so that other nodes replace them
 * during the faults. The last drains stay until everything heals, so a bare majority has to go on with them.
 */
export class ViaDrainer implements Participant {
  readonly #world: World;
  readonly #programs: readonly RegistrantProgram[];
  readonly #random: Random;
  #drained: readonly NodeId[] = [];

  constructor(world: World, programs: readonly RegistrantProgram[]) {
    this.#world = world;
    this.#programs = programs;
    this.#random = world.random.fork('via drainer');
  }

  begin(untilMs: number): void {
    const world = this.#world;
    const random = this.#random;
    world.timeline.after(random.between(500, 4_000), () => {
      if (world.nowMs >= untilMs || this.#programs.length === 0) return;
      const via = random.pick(this.#programs).view?.via ?? [];
      for (const node of this.#drained) if (!via.includes(node)) this.#ask('undrain', node);
      for (const node of via) this.#ask('drain', node);
      this.#drained = via;
      this.begin(untilMs);
    });
  }

  #ask(type: 'drain' | 'undrain', node: NodeId): void {
    const world = this.#world;
    if (world.running.length === 0) return;
    world.act(type === 'drain' ? 'fault' : 'mend', 'world', `an operator ${type}s ${node} for its place in a via`);
    world.request(this.#random.pick(world.running), { type, node });
  }
}
