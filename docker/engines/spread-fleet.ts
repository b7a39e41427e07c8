import type { AdminAddress } from '../admin-address.ts';
import { checkWatchedNetworks } from '../agent-programs.ts';
import { nodeNameOf } from '../container.ts';
import { createDockerFleet, type DockerFleet, type DockerFleetOptions, portFirstDefault } from '../docker-fleet.ts';
import { engineMessage } from '../engine.ts';
import {
  checkCount,
  type DownOptions,
  type Fleet,
  FleetError,
  type FleetHome,
  type FleetNode,
  findNode,
  type HealthCheck,
  type OnProgress,
  type Replacer,
  type UpResult,
} from '../fleet.ts';
import { ensureImage } from '../image.ts';
import { type Connections, connectAll, type GivenEngine } from './engine-records.ts';
import {
  adminUrlOf,
  type EngineRecord,
  type Layout,
  numbersIn,
  removeLayout,
  shareOf,
  withNodes,
  writeLayout,
} from './layout.ts';

export interface SpreadOptions extends Omit<DockerFleetOptions, 'engine' | 'share'> {
  /** Engines to add to those that the cluster has. */
  hosts?: readonly GivenEngine[] | undefined;
  /** Engines that are gone for good. */
  forgetHost?: readonly string[] | undefined;
  isHttps: boolean;
}

/** The fleet on one engine. */
interface Part {
  record: EngineRecord;
  fleet: DockerFleet;
}

/** Connects to the engines of a cluster. Those that it had before may be away. Changes nothing; throws `FleetError`. */
export async function openSpreadFleet(options: SpreadOptions, stored: Layout | undefined): Promise<SpreadFleet> {
  const { name, hosts = [], forgetHost = [], portFirst = stored?.portFirst ?? portFirstDefault } = options;
  if (stored !== undefined && portFirst !== stored.portFirst) {
    throw new FleetError(
      `Cluster "${name}" has its admin ports from ${stored.portFirst} on, which cannot be changed to ${portFirst}. Nothing ` +
        'was changed. Leave "--port" out.',
    );
  }
  const { engines, connections } = await connectAll(stored?.engines ?? [], hosts);
  const away = engines.map(({ host }) => host).filter((host) => typeof connections.get(host) === 'string');
  const wrong = forgetHost.find((host) => !away.includes(host));
  if (wrong !== undefined) {
    throw new FleetError(
      `"--forget-host" is for an engine of the cluster that cannot be reached, and ${wrong} is none. Nothing was changed. ` +
        (away.length === 0 ? 'Leave it out.' : `Out of reach: ${away.join(', ')}.`),
    );
  }
  const kept = engines.filter(({ host }) => !forgetHost.includes(host));
  return new SpreadFleet(
    options,
    { version: 1, portFirst, founders: stored?.founders ?? 0, engines: kept },
    connections,
  );
}

/** The nodes of one cluster on several Docker engines. */
export class SpreadFleet implements Fleet {
  readonly kind = 'docker';
  readonly name: string;
  readonly #options: SpreadOptions;
  readonly #connections: Connections;
  #layout: Layout;

  constructor(options: SpreadOptions, layout: Layout, connections: Connections) {
    this.name = options.name;
    this.#options = options;
    this.#layout = layout;
    this.#connections = connections;
  }

  /** Where each engine publishes the APIs of its nodes. */
  get adminAddresses(): AdminAddress[] {
    return this.#layout.engines.map(({ admin }) => admin);
  }

  /** Names the engines that are away, one line each; undefined when all were reached. */
  get awayText(): string | undefined {
    return this.#layout.engines.flatMap((record) => this.#whyAway(record) ?? []).join('\n') || undefined;
  }

  #whyAway({ host, nodes }: EngineRecord): string | undefined {
    const reason = this.#connections.get(host);
    if (typeof reason !== 'string') return undefined;
    return `The Docker engine of ${nodes.map(nodeNameOf).join(', ') || 'no node'} cannot be reached: ${reason}.`;
  }

  /** The fleets on the engines that were reached. `before`: see `shareOf`. */
  async #parts(before = this.#layout): Promise<Part[]> {
    const parts: Part[] = [];
    for (const record of this.#layout.engines) {
      const engine = this.#connections.get(record.host);
      if (typeof engine !== 'object') continue;
      const own = { engine, home: homeOn(this.#options.home, record), share: shareOf(this.#layout, record, before) };
      parts.push({
        record,
        fleet: await createDockerFleet({ ...this.#options, portFirst: this.#layout.portFirst, ...own }),
      });
    }
    return parts;
  }

  /** The fleet that has a node. */
  async #of(node: string): Promise<DockerFleet> {
    const record = this.#layout.engines.find(({ nodes }) => nodes.map(nodeNameOf).includes(node));
    const part = (await this.#parts()).find((one) => one.record === record);
    if (part !== undefined) return part.fleet;
    findNode(await this.list(), node);
    throw new FleetError(`${record && this.#whyAway(record)} Nothing was changed. Start that engine.`, 69);
  }

  async up(count: number, onProgress: OnProgress = () => {}, signal?: AbortSignal, isHealthy?: HealthCheck) {
    const before = this.#layout;
    const { home } = this.#options;
    checkCount(this.name, count, Math.max(before.founders, ...numbersIn(before)));
    if ((await this.#parts()).length === 0)
      throw new FleetError(`No engine of cluster "${this.name}" can be reached. Nothing was changed. Start them.`, 69);
    const next = withNodes(before, count, (host) => typeof this.#connections.get(host) === 'object');
    await this.#prepare(next, onProgress, signal);
    // The layout comes before the first container, so that `down` finds all that an interrupted call has made.
    await writeLayout(home.directory, next);
    this.#layout = next;
    try {
      if (before.founders === 0 && (await home.secrets()) === undefined) await home.makeSecrets();
      const parts = (await this.#parts(before)).filter(({ record }) => record.nodes.length > 0);
      const results = await inPhase('nodes', parts, onProgress, ({ fleet }, tell) =>
        fleet.up(count, tell, signal, isHealthy),
      );
      const all = (field: Exclude<keyof UpResult, 'nodes'>): string[] => [
        ...new Set(results.flatMap((one) => one[field])),
      ];
      return {
        nodes: await this.list(),
        created: all('created').sort(byName),
        revived: all('revived').sort(byName),
        notices: all('notices'),
      };
    } catch (error) {
      await this.#giveUp(before, signal?.aborted === true).catch(() => {});
      throw error;
    }
  }

  /** After a failure a new cluster is removed again. Otherwise only the nodes that were created keep their engine. */
  async #giveUp(before: Layout, isInterrupted: boolean): Promise<void> {
    const made = (await this.list()).map(({ number }) => number);
    if (before.founders === 0 && (!isInterrupted || made.length === 0)) return void (await this.down());
    const kept = new Set([...numbersIn(before), ...made]);
    const engines = this.#layout.engines.map((one) => ({
      ...one,
      nodes: one.nodes.filter((number) => kept.has(number)),
    }));
    this.#layout = { ...this.#layout, engines };
    await writeLayout(this.#options.home.directory, this.#layout);
  }

  /** Builds the image on each engine that gets a node, before any node starts: the founders need each other. */
  async #prepare(next: Layout, onProgress: OnProgress, signal: AbortSignal | undefined): Promise<void> {
    const grows = ({ record }: Part): boolean =>
      next.engines.some(({ host, nodes }) => host === record.host && nodes.length > record.nodes.length);
    const parts = (await this.#parts()).filter(grows);
    if (parts.length === 0) return;
    await inPhase('image', parts, onProgress, async ({ fleet, record }, tell) => {
      const { engine } = fleet;
      if (record.nodes.length === 0 && (await fleet.list()).length > 0) {
        throw new FleetError(
          `The engine has nodes of another cluster "${this.name}". No node was started. Remove them, or choose another "--name".`,
        );
      }
      await checkWatchedNetworks(this.#options.programs?.discover ?? [], engine);
      await ensureImage(engine, this.#options, tell, signal);
    });
  }

  async list(): Promise<FleetNode[]> {
    const parts = await this.#parts();
    const listOn = async (record: EngineRecord): Promise<FleetNode[]> => {
      const listed = await parts
        .find((part) => part.record === record)
        ?.fleet.list()
        .catch(() => undefined);
      // Each engine has a join address of its own, and the fleet as a whole has none.
      return (
        listed?.map(({ joinAddress: _own, ...node }) => node) ?? record.nodes.map((one) => this.#unknown(record, one))
      );
    };
    return (await Promise.all(this.#layout.engines.map(listOn))).flat().sort((a, b) => a.number - b.number);
  }

  #unknown(record: EngineRecord, number: number): FleetNode {
    const admin = adminUrlOf(this.#layout, record, number, this.#options.isHttps);
    return {
      name: nodeNameOf(number),
      number,
      state: 'unknown',
      exitCode: undefined,
      admin,
      handle: '',
      connected: true,
    };
  }

  async whyOutOfReach(): Promise<string | undefined> {
    const reasons = await Promise.all((await this.#parts()).map(({ fleet }) => fleet.whyOutOfReach()));
    return reasons.find((reason) => reason !== undefined);
  }

  /** The layout remembers the engines. */
  readonly place: Fleet['place'] = async () => undefined;
  readonly kill: Fleet['kill'] = async (node) => (await this.#of(node)).kill(node);
  readonly stop: Fleet['stop'] = async (node) => (await this.#of(node)).stop(node);
  readonly start: Fleet['start'] = async (node) => (await this.#of(node)).start(node);
  readonly pause: Fleet['pause'] = async (node) => (await this.#of(node)).pause(node);
  readonly unpause: Fleet['unpause'] = async (node) => (await this.#of(node)).unpause(node);
  readonly logs: Fleet['logs'] = async (node, linesMax) => (await this.#of(node)).logs(node, linesMax);
  readonly putDataFile: Fleet['putDataFile'] = async (node, ...file) =>
    (await this.#of(node)).putDataFile(node, ...file);

  readonly replacer: Replacer = {
    setups: async () => {
      const parts = await this.#allParts(
        'Nothing was changed. Nodes are replaced only while all of them run: start it.',
      );
      const setups = await onEach(parts, ({ fleet }) => fleet.replacer.setups());
      return setups.flat().sort((a, b) => a.number - b.number);
    },
    given: async () => {
      const [part] = await this.#allParts('Nothing was changed. Start it.');
      return (part as Part).fleet.replacer.given();
    },
    keepProgram: async (node) => (await this.#of(node)).replacer.keepProgram(node),
    prepare: async (setup, ...more) => (await this.#of(setup.name)).replacer.prepare(setup, ...more),
    replace: async (setup) => (await this.#of(setup.name)).replacer.replace(setup),
  };

  /** Throws `FleetError` with the advice if an engine with nodes is away. */
  async #allParts(advice: string): Promise<Part[]> {
    const away = this.#layout.engines
      .filter(({ nodes }) => nodes.length > 0)
      .flatMap((one) => this.#whyAway(one) ?? []);
    if (away.length > 0) throw new FleetError(`${away.join(' ')} ${advice}`, 69);
    return this.#parts();
  }

  async stopAll(): Promise<string[]> {
    const stopped = await onEach(await this.#parts(), ({ fleet }) => fleet.stopAll());
    await this.#allParts('The nodes on the other engines are stopped. Run this again when the engine is back.');
    return stopped.flat().sort(byName);
  }

  async down({ images = false, onNotice }: DownOptions = {}): Promise<string[]> {
    const { home } = this.#options;
    const removed = await onEach(await this.#parts(), async ({ fleet, record: { host } }) => {
      const lines = await fleet.down({ images, onNotice: (text) => onNotice?.(`${host}: ${text}`) });
      return lines.map((line) => `${line} on ${host}`);
    });
    await this.#allParts(
      'What was on the other engines is removed, and the state directory is kept. Run this again when the engine is back, or ' +
        'with "--forget-host" and its address if it is gone for good.',
    );
    await removeLayout(home.directory);
    await home.forget();
    this.#layout = {
      ...this.#layout,
      founders: 0,
      engines: this.#layout.engines.map((one) => ({ ...one, nodes: [] })),
    };
    return removed.flat();
  }
}

const byName = (a: string, b: string): number => a.localeCompare(b, 'en', { numeric: true });

/** The state directory as the fleet on one engine sees it. Only the whole fleet removes it. */
const homeOn = (home: FleetHome, { peers }: EngineRecord): FleetHome => ({
  directory: home.directory,
  note: () => home.note(),
  hostSettings: async () => ({ joinAddress: peers }),
  secrets: () => home.secrets(),
  makeSecrets: () => home.makeSecrets(),
  allowsPlainHttp: () => home.allowsPlainHttp(),
  forget: async () => {},
});

/** Works on all engines at once. Lets all of them finish, then throws the first failure with the name of its engine. */
async function onEach<T>(parts: readonly Part[], work: (part: Part) => Promise<T>): Promise<T[]> {
  const outcomes = await Promise.allSettled(parts.map(work));
  return outcomes.map((outcome, at) => {
    if (outcome.status === 'fulfilled') return outcome.value;
    const { reason } = outcome;
    const exitCode = reason instanceof FleetError ? reason.exitCode : 69;
    throw new FleetError(`On ${parts[at]?.record.host}: ${engineMessage(reason)}`, exitCode, { cause: reason });
  });
}

/** As `onEach`, and reports the progress of all engines as one phase. */
async function inPhase<T>(
  phase: 'image' | 'nodes',
  parts: readonly Part[],
  onProgress: OnProgress,
  work: (part: Part, tell: OnProgress) => Promise<T>,
): Promise<T[]> {
  const last = new Map<Part, string>();
  const results = await onEach(parts, (part) =>
    work(part, (progress) => {
      if (progress.phase !== phase) return;
      last.set(part, `${part.record.peers.host}: ${progress.text}`);
      if (!progress.done) onProgress({ phase, text: last.get(part) ?? '' });
    }),
  );
  onProgress({ phase, text: parts.map((part) => last.get(part)).join(' | '), done: true });
  return results;
}
