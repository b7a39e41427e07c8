import { type Entry, entryKinds } from './entry.ts';

/** Maximum number of members, voters and learners together, in a configuration. */
export const membersMax = 8192;
const idLengthMax = 256;

/** Members of the cluster: voters count for majorities, learners only receive the log. No id is in both lists. */
export interface Configuration {
  voters: readonly string[];
  learners: readonly string[];
}

export const noConfiguration = frozen({ voters: [], learners: [] });

/**
 * Freezes a configuration, since callers share the object: changing it in place, instead of proposing a new one,
 * throws.
 */
function frozen({ voters, learners }: Configuration): Configuration {
  return Object.freeze({ voters: Object.freeze([...voters]), learners: Object.freeze([...learners]) });
}

/**
 * Encodes the data of a configuration entry: JSON in UTF-8 with sorted ids, so that equal configurations are equal
 * bytes.
 */
export function encodeConfiguration(configuration: Configuration): Uint8Array {
  const voters = [...configuration.voters].sort();
  const learners = [...configuration.learners].sort();
  return new TextEncoder().encode(JSON.stringify({ voters, learners }));
}

/** Decodes the data of a configuration entry; `undefined` when it is not a usable configuration. */
export function decodeConfiguration(data: Uint8Array): Configuration | undefined {
  let value: unknown;
  try {
    value = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(data));
  } catch {
    return undefined;
  }
  if (typeof value !== 'object' || value === null) return undefined;
  const { voters, learners } = value as { voters?: unknown; learners?: unknown };
  if (!isIds(voters) || !isIds(learners)) return undefined;
  const configuration = { voters, learners };
  return isUsable(configuration) ? frozen(configuration) : undefined;
}

/**
 * Whether a cluster can run with the configuration: at least one voter, no duplicate id, at most `membersMax` members.
 */
export function isUsable({ voters, learners }: Configuration): boolean {
  if (!isIds(voters) || !isIds(learners)) return false;
  const ids = [...voters, ...learners];
  if (voters.length === 0 || ids.length > membersMax) return false;
  return new Set(ids).size === ids.length && ids.every((id) => id.length > 0 && id.length <= idLengthMax);
}

const learnerSets = new WeakMap<Configuration, ReadonlySet<string>>();

/** Whether a node is a learner. Followers ask at each heartbeat, so the answer does not go through the list. */
export function isLearner(configuration: Configuration, id: string): boolean {
  let learners = learnerSets.get(configuration);
  if (learners === undefined) learnerSets.set(configuration, (learners = new Set(configuration.learners)));
  return learners.has(id);
}

/** Number of ids that are a voter in exactly one of the two configurations. */
export function votersChanged(a: Configuration, b: Configuration): number {
  const onlyIn = (x: Configuration, y: Configuration): number => x.voters.filter((v) => !y.voters.includes(v)).length;
  return onlyIn(a, b) + onlyIn(b, a);
}

function isIds(value: unknown): value is string[] {
  return Array.isArray(value) && value.length <= membersMax && value.every((id) => typeof id === 'string');
}

/**
 * The configurations in the log. The newest one is in force as soon as it is appended, committed or not (thesis, 4.1);
 * when its entry is truncated, the previous one is in force again.
 */
export class ConfigurationHistory {
  #configurations: { index: number; configuration: Configuration }[] = [{ index: 0, configuration: noConfiguration }];

  get current(): Configuration {
    return this.#last().configuration;
  }

  /** Log index of the current configuration; 0 when the log holds none. */
  get index(): number {
    return this.#last().index;
  }

  /** Whether a node is a voter in any configuration that may be in force: the last committed one and all later ones. */
  mayCount(id: string, commitIndex: number): boolean {
    if (this.#configurations.length === 1) return this.current.voters.includes(id);
    const committed = this.#configurations.findLastIndex(({ index }) => index <= commitIndex);
    return this.#configurations.some(
      ({ configuration }, place) => place >= committed && configuration.voters.includes(id),
    );
  }

  /** Records the configurations among entries that were appended to the log. */
  appended(entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.kind !== entryKinds.configuration) continue;
      const configuration = decodeConfiguration(entry.data);
      if (configuration === undefined) throw new Error(`entry ${entry.index} is not a configuration`);
      this.#configurations.push({ index: entry.index, configuration });
    }
  }

  truncated(fromIndex: number): void {
    while (this.#configurations.length > 1 && this.#last().index >= fromIndex) this.#configurations.pop();
  }

  /** Forgets the configurations before the one in force at an applied index: applied entries are never truncated. */
  applied(index: number): void {
    const known = this.#configurations;
    while (known.length > 1 && (known[1]?.index ?? 0) <= index) known.shift();
  }

  /** The configuration in force at an applied index, for a snapshot. No later index may have been applied. */
  at(index: number): Configuration {
    return this.#configurations.findLast((known) => known.index <= index)?.configuration ?? noConfiguration;
  }

  /** Starts again from a snapshot's configuration and the entries after the snapshot. */
  restart(index: number, configuration: Configuration, entries: readonly Entry[]): void {
    this.#configurations = [{ index, configuration: frozen(configuration) }];
    this.appended(entries);
  }

  #last(): { index: number; configuration: Configuration } {
    const last = this.#configurations.at(-1);
    if (last === undefined) throw new Error('the configuration history is never empty');
    return last;
  }
}
