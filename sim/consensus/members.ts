import type { Configuration } from '../../consensus/configuration.ts';
import type { EffectOf } from '../../node/kernel/interface/effect.ts';
import type { Outcome } from '../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { toBytes, toJson } from '../../node/lib/text.ts';
import type { Observer } from '../engine/checker.ts';
import type { Random } from '../engine/random.ts';
import type { World } from '../world/world.ts';
import { targets } from './node.ts';

const askEveryMsMin = 300;
const askEveryMsMax = 4_000;
/** Time after which an answered change is either on a disk or will never be, in ms. */
const askedForMs = 10_000;
const votersMin = 2;
/** With fewer voters, nobody could replace an isolated leader. */
const churnVotersMin = 3;
const nodesMax = 12;

const promoted = ({ voters, learners }: Configuration, node: NodeId): Configuration => ({
  voters: [...voters, node],
  learners: learners.filter((other) => other !== node),
});

const demoted = ({ voters, learners }: Configuration, node: NodeId): Configuration => ({
  voters: voters.filter((other) => other !== node),
  learners: [...learners, node],
});

/**
 * The operator in runs of consensus alone. It replaces lost machines by new nodes, adds and removes voters, and
 * transfers leadership, at any moment and during any fault. It sends its requests to the node that it believes to be
 * the leader, and accepts a refusal.
 */
export class Members implements Observer {
  readonly #world: World;
  readonly #random: Random;
  readonly #isLost: (node: NodeId) => boolean;
  #requestedChanges: { voters: readonly NodeId[]; untilMs: number; isAnswered: boolean }[] = [];
  #index = 0;
  #configuration: Configuration = { voters: [], learners: [] };
  #lastRequested: Configuration | undefined;
  #leader: NodeId | undefined;
  #calm = false;
  #isResting = false;

  /** `isLost`: whether a node's disk is lost, even if the node has not been replaced yet. */
  constructor(world: World, isLost: (node: NodeId) => boolean) {
    this.#world = world;
    this.#isLost = isLost;
    this.#random = world.random.fork('members');
  }

  /** The sets of voters that were requested recently, or whose request has no answer yet. */
  get inQuestion(): (readonly NodeId[])[] {
    this.#requestedChanges = this.#requestedChanges.filter(
      ({ untilMs, isAnswered }) => !isAnswered || untilMs > this.#world.nowMs,
    );
    return this.#requestedChanges.map(({ voters }) => voters);
  }

  /** The voters of the requested changes that have no answer yet. */
  get awaitedVoters(): NodeId[] {
    return this.#requestedChanges.flatMap(({ voters, isAnswered }) => (isAnswered ? [] : voters));
  }

  /** The last configuration that any node has applied. */
  get configuration(): Configuration {
    return this.#configuration;
  }

  /** The members that are not lost, or all nodes before there is a configuration. */
  get nodes(): NodeId[] {
    const { voters, learners } = this.#configuration;
    const members = [...voters, ...learners].filter((node) => !this.#world.gone.has(node));
    return members.length === 0 ? this.#world.nodes : members;
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (kind !== 'votersChanged' || index <= this.#index) return;
    this.#index = index;
    this.#configuration = details as unknown as Configuration;
  }

  begin(): void {
    this.#world.timeline.after(this.#random.between(askEveryMsMin, askEveryMsMax), () => this.#act());
  }

  /** Requests no more changes until `calm`, apart from `remove` and `transfer`. */
  rest(): void {
    this.#isResting = true;
  }

  /** Asks once for the removal of a voter. */
  remove(node: NodeId): void {
    const { voters, learners } = this.#configuration;
    if (voters.includes(node)) this.#request({ voters: voters.filter((other) => other !== node), learners });
  }

  /** Asks once for the transfer of leadership to a voter. */
  transfer(leader: NodeId, to: NodeId): void {
    this.#leader = leader;
    this.#ask(targets.leader, to);
  }

  /**
   * Asks a leader to promote a learner or to demote a voter, mostly one of the `unreached` nodes. At times the request
   * builds on the previous one, as that of an operator does who has not waited for the answer.
   */
  changeVoters(leader: NodeId, unreached: readonly NodeId[], random: Random): void {
    const { voters, learners } = (random.chance(0.3) ? this.#lastRequested : undefined) ?? this.#configuration;
    if ([...voters, ...learners].some(this.#isLost)) return;
    const promotes = learners.length > 0 && (voters.length <= churnVotersMin || random.chance(0.5));
    if (!promotes && voters.length <= churnVotersMin) return;
    const from = { voters, learners };
    const missing = voters.filter((node) => unreached.includes(node));
    const demotable = missing.length > 0 && random.chance(0.7) ? missing : voters;
    this.#leader = leader;
    this.#request(promotes ? promoted(from, random.pick(learners)) : demoted(from, random.pick(demotable)));
  }

  /** From now on requests only the changes that restore the full cluster. */
  calm(): void {
    this.#isResting = false;
    this.#calm = true;
  }

  /** Whether all existing nodes are members, and no lost node is. */
  get isWhole(): boolean {
    const { voters, learners } = this.#configuration;
    return ![...voters, ...learners].some((node) => this.#world.gone.has(node)) && this.#strangers().length === 0;
  }

  #act(): void {
    if (!this.#isResting) this.#changeSomething();
    const waitMs = this.#calm ? askEveryMsMin : this.#random.between(askEveryMsMin, askEveryMsMax);
    this.#world.timeline.after(waitMs, () => this.#act());
  }

  #changeSomething(): void {
    const next = this.#repair() ?? (this.#calm ? undefined : this.#change());
    if (next !== undefined) this.#request(next);
    else if (!this.#calm && this.#configuration.voters.length > 0) {
      this.#ask(targets.leader, this.#random.pick(this.#configuration.voters));
    }
  }

  #request(next: Configuration): void {
    const change = { voters: next.voters, untilMs: this.#world.nowMs + askedForMs, isAnswered: false };
    this.#requestedChanges.push(change);
    this.#lastRequested = next;
    this.#ask(targets.members, toJson(next), () => (change.isAnswered = true));
  }

  #strangers(): NodeId[] {
    const { voters, learners } = this.#configuration;
    return this.#world.nodes.filter((node) => !voters.includes(node) && !learners.includes(node));
  }

  /** Removes lost members and adds new nodes as learners, then removes lost voters, one at a time. */
  #repair(): Configuration | undefined {
    const { voters, learners } = this.#configuration;
    const { gone } = this.#world;
    if (voters.length === 0) return undefined;
    const lost = voters.find((node) => gone.has(node));
    const strangers = this.#strangers();
    const kept = learners.filter((node) => !gone.has(node));
    if (strangers.length > 0 || kept.length < learners.length) return { voters, learners: [...kept, ...strangers] };
    if (lost === undefined) return undefined;
    return { voters: voters.filter((node) => node !== lost), learners };
  }

  #change(): Configuration | undefined {
    const { voters, learners } = this.#configuration;
    const draw = this.#random.next();
    if (draw < 0.35 && learners.length > 0) return promoted(this.#configuration, this.#random.pick(learners));
    // Removing a voter while another one is lost may leave no majority, which no protocol can prevent.
    if (draw < 0.6 && voters.length > votersMin && !voters.some(this.#isLost)) {
      return demoted(this.#configuration, this.#random.pick(voters));
    }
    if (draw < 0.7 && this.#world.nodes.length < nodesMax) this.#world.addNode();
    return undefined;
  }

  #ask(target: string, text: string, onAnswer?: () => void): void {
    const node = this.#leader ?? this.#random.pick(this.#world.nodes);
    const operation = { type: 'task', agent: target, task: 'members', payload: toBytes(text), ttlMs: 2_000 } as const;
    this.#world.request(node, operation, ({ outcome }) => {
      onAnswer?.();
      this.#learn(node, outcome);
    });
  }

  #learn(node: NodeId, outcome: Outcome | undefined): void {
    if (outcome?.ok === true) this.#leader = node;
    else {
      const hint = outcome?.error.details['leader'];
      this.#leader = typeof hint === 'string' && hint !== '' ? hint : undefined;
    }
  }
}
