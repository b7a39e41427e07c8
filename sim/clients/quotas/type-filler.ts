import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import { limits, type Quotas } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Ledger } from '../../oracle/ledger.ts';
import type { World } from '../../world/world.ts';
import type { Participant } from '../participant.ts';
import { PatientClient } from '../patient-client.ts';
import { retried } from '../retried.ts';

export const typeFillings = ['groups', 'restores'] as const;

const name = 'eventually-room';
const prefix = 'spare-';
const groups = ['shelf-1', 'shelf-2', 'shelf-3'];
const everyMsMax = 600;
const sweepEveryMs = 500;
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
  readonly #client: PatientClient;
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
    this.#client = new PatientClient({ world, random: this.#random, askedAgain: retried, entryNodes });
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
    const [oldest] = types.filter((type) => type.startsWith(prefix) && !used.has(type)).sort();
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
  #use(user: string, type = `${prefix}${String(++this.#count).padStart(6, '0')}`): string {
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
