import type { Entry } from '../../consensus/entry.ts';
import { keys } from '../../node/kernel/log/records.ts';
import type { MessageOf, NodeId } from '../../node/kernel/wire/message.ts';
import { Ledger } from '../world/oracle/ledger.ts';
import { entryOf } from '../world/oracle/written.ts';
import type { World } from '../world/world.ts';
import type { Observation, Observations } from './observations.ts';

/** An observation that is remembered, with what was known when it was made. */
export interface Seen<K extends Observation> {
  readonly it: Observations[K];
  readonly node: NodeId;
  readonly peer: NodeId | undefined;
  readonly atMs: number;
  /** Term of the leader that the log had elected last. */
  readonly term: number;
  /** Position among all remembered observations. */
  readonly position: number;
}

/**
 * A leader that has sent nothing for this long no longer counts as the leader, whatever it believes, in ms: four
 * heartbeats.
 */
const silentMs = 200;

/**
 * What the marks share: the nodes of the current observation, the leader, the decisions of the log, and earlier
 * observations. All of it is as it was before the current observation.
 */
export class Scene {
  readonly world: World;
  /** The node that the current observation is about. */
  node: NodeId = '';
  /** The node at the other end of a message that was sent or received; undefined for gossip that is being sent. */
  peer: NodeId | undefined;
  /** The decisions of the log. */
  readonly ledger = new Ledger();
  readonly #lastObservations = new Map<Observation, Map<string, Seen<Observation>>>();
  /** The last append request of the highest term. */
  #append: Seen<'sent appendRequest'> | undefined;
  #position = 0;

  constructor(world: World) {
    this.world = world;
  }

  get nowMs(): number {
    return this.world.nowMs;
  }

  /** The highest term that had a leader; 0 before the first. */
  get term(): number {
    return this.#append?.it.term ?? 0;
  }

  /** The node that leads the highest term, if it sent an append request recently. */
  get leader(): NodeId | undefined {
    const { node, atMs = Number.NEGATIVE_INFINITY } = this.#append ?? {};
    return this.nowMs - atMs <= silentMs ? node : undefined;
  }

  /** An entry of the log on the current node's disk. */
  readonly entry = (index: number): Entry | undefined => {
    const bytes = this.world.host(this.node).disk.read(keys.entry(index));
    return bytes && entryOf(bytes);
  };

  readonly isUp = (node: NodeId): boolean => this.world.host(node).state !== 'off';

  /** The last such observation about a subject, unless one of the others about the same subject came after it. */
  readonly last = <K extends Observation>(what: K, subject: string, ...unless: Observation[]): Seen<K> | undefined => {
    const seen = this.#lastObservations.get(what)?.get(subject) as Seen<K> | undefined;
    const isOver = (other: Observation): boolean =>
      (this.#lastObservations.get(other)?.get(subject)?.position ?? 0) > (seen?.position ?? 0);
    return unless.some(isOver) ? undefined : seen;
  };

  /** The same, if that observation was about the current node. */
  readonly here: Scene['last'] = (...asked) => {
    const seen = this.last(...asked);
    return seen?.node === this.node ? seen : undefined;
  };

  /** The same, if that observation was about another node than the current one. */
  readonly elsewhere: Scene['last'] = (...asked) => {
    const seen = this.last(...asked);
    return seen?.node === this.node ? undefined : seen;
  };

  remember<K extends Observation>(what: K, it: Observations[K], subjects: readonly string[]): Seen<K> {
    const { node, peer, nowMs: atMs, ledger } = this;
    const seen = { it, node, peer, atMs, term: ledger.term, position: ++this.#position };
    let known = this.#lastObservations.get(what);
    if (known === undefined) this.#lastObservations.set(what, (known = new Map()));
    for (const subject of subjects) known.set(subject, seen);
    return seen;
  }

  /** The current node sent an append request as a leader. */
  onAppend(request: MessageOf<'appendRequest'>): void {
    const seen = this.remember('sent appendRequest', request, [this.node]);
    if (request.term >= this.term) this.#append = seen;
  }
}

/** A question about each observation of one kind. An answer changes nothing in the world. */
interface Rule<Answer> {
  readonly observation: Observation;
  readonly ask: (it: never, scene: Scene) => Answer;
}

/** What an observation is about: one subject or several. With a falsy answer, it is not remembered. */
type Subjects = string | readonly string[] | false | undefined;

type Ask<K extends Observation, Answer> = (it: Observations[K], scene: Scene) => Answer;

/**
 * A table of marks: rare situations that enough runs must reach. `mark` begins an entry with its name and its meaning.
 * `on` says which observation reaches the mark: one for which the answer is truthy. `remember` says which observations
 * `scene.last` has to know for that; all marks of a run share them.
 */
export class MarkTable {
  /** The meaning of each mark, by name. */
  readonly sentences: Record<string, string>;
  readonly rules: (Rule<unknown> & { readonly mark: string })[];
  readonly subjectRules: Rule<Subjects>[];
  #mark = '';

  /** Begins with the marks of other tables. */
  constructor(...tables: readonly MarkTable[]) {
    this.sentences = Object.assign({}, ...tables.map(({ sentences }) => sentences));
    this.rules = tables.flatMap(({ rules }) => rules);
    this.subjectRules = tables.flatMap(({ subjectRules }) => subjectRules);
  }

  mark(name: string, sentence: string): this {
    this.#mark = name;
    this.sentences[name] = sentence;
    return this;
  }

  on<K extends Observation>(observation: K, ask: Ask<K, unknown> = () => true): this {
    this.rules.push({ mark: this.#mark, observation, ask });
    return this;
  }

  remember<K extends Observation>(observation: K, ask: Ask<K, Subjects>): this {
    this.subjectRules.push({ observation, ask });
    return this;
  }
}
