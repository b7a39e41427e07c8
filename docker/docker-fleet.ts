import { readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { finished } from 'node:stream/promises';
import type { ContainerCreateOptions, NetworkCreateOptions, NetworkInspectInfo } from 'dockerode';
import { type AdminAddress, findAdminAddress } from './admin-address.ts';
import { allAddresses, engineOption, type NodeEngine } from './agent-programs.ts';
import {
  adminNetworkOf,
  adminPort,
  containerOptions,
  fileArchive,
  hostOf,
  labels,
  networkOf,
  nodeNameOf,
  readLogFrames,
  readNodes,
  secretsArchive,
  volumeOf,
} from './container.ts';
import { connectEngine, type Engine, engineMessage, engineStatus } from './engine.ts';
import { unlessStatus } from './engine-api.ts';
import type { Share } from './engines/layout.ts';
import {
  checkClusterName,
  checkCount,
  type DownOptions,
  type EnginePlace,
  type FindLeader,
  type Fleet,
  FleetError,
  type FleetHome,
  type FleetNode,
  findNode,
  foundersMax,
  type HealthCheck,
  type HostSettings,
  isRemoved,
  type NodeSecrets,
  type OnProgress,
  type UpResult,
} from './fleet.ts';
import { checkPorts, isAnswered } from './host-port.ts';
import { ensureImage, type ImageSource, removeImages } from './image.ts';
import { boundHostOf, checkPeerPorts, hasOtherSettings, isLoopback } from './join-address.ts';
import { describeKept, describeOtherBuilds } from './kept-settings.ts';
import { findNodeEngine } from './node-engine.ts';
import {
  agentVariablesName,
  backupSecretsName,
  extraCaName,
  given,
  givenOtlpHeaders,
  givenProxy,
  settingNames,
  timeoutsForSize,
  webhookSecretName,
} from './node-settings.ts';
import { inParallel } from './parallel.ts';
import { buildOf, readProgram } from './program.ts';
import { explainRefusal } from './refusal.ts';
import { checkSitePorts } from './site-port.ts';
import { leaderOfMassJoin, type Starts, startInTurn } from './start-in-turn.ts';
import { ContainerReplacer, type Remade } from './upgrade/container-replacer.ts';
import { keptNodeOf } from './upgrade/given-settings.ts';
import type { AgentPrograms, UserSecret } from './upgrade/node-setup.ts';

/**
 * Gives a container the name `host.docker.internal`, which only Docker Desktop has by itself. A site finds a home on the
 * same machine by it. An engine without its default bridge would refuse to start a container with that name.
 */
export async function withMachineName<T extends ContainerCreateOptions>(engine: Engine, options: T): Promise<T> {
  const bridge = await engine
    .getNetwork('bridge')
    .inspect()
    .catch(() => undefined);
  if (bridge === undefined) return options;
  return { ...options, HostConfig: { ...options.HostConfig, ExtraHosts: ['host.docker.internal:host-gateway'] } };
}

/** The host name at which agent containers of the earlier system look for their manager. */
const earlierManagerName = 'app';
const inFlightMax = 8;
export const portFirstDefault = 8_000;
/** Exit code of a node that rejected its settings. */
const exitCodeSettings = 64;

/** Time limit for a connection to an admin port. */
const reachWithinMs = 2_000;
/** Script that runs in a node's container and exits with 0 when the node listens there, with or without TLS. */
const askOwnPort = `require('node:net').connect(${adminPort}, '127.0.0.1', () => process.exit(0))
  .on('error', () => process.exit(1))`;

export interface DockerFleetOptions extends Omit<ImageSource, 'name'> {
  /** Interpreters and images for agents on the nodes that are created. */
  programs?: AgentPrograms | undefined;
  name: string;
  home: FleetHome;
  /**
   * Admin port of node-1 on the host; the other nodes get the ports that follow. Default: the port of existing nodes,
   * else 8000.
   */
  portFirst?: number | undefined;
  /** Address range of the cluster's network, such as 10.77.0.0/24; the engine chooses when it is left out. */
  subnet?: string | undefined;
  engine?: Engine;
  /** Only where the cluster has further engines. */
  share?: Share;
  /** Existing nodes get the settings afterwards, so `up` neither refuses nor mentions those that they lack. */
  isRolling?: boolean | undefined;
}

/** A fleet of containers, whose nodes can also be disconnected from the cluster's network. */
export interface DockerFleet extends Fleet {
  readonly kind: 'docker';
  readonly engine: Engine;
  /**
   * Cuts the node off from the others without closing connections, like an unplugged cable. Its admin port stays
   * reachable.
   */
  disconnect(node: string): Promise<void>;
  connect(node: string): Promise<void>;
  place(): Promise<EnginePlace>;
  /** Address of the node in the cluster's network. */
  address(node: string): Promise<string>;
}

/** Connects to the engine; throws `EngineUnreachable` if there is none. */
export async function createDockerFleet(options: DockerFleetOptions): Promise<DockerFleet> {
  checkClusterName(options.name);
  return new ContainerFleet(options, options.engine ?? (await connectEngine()));
}

type Undo = () => Promise<unknown>;

interface CreatePlan {
  image: string;
  programs: AgentPrograms;
  /** The environment variables that are passed on. */
  settings: Readonly<Record<string, string>>;
  count: number;
  growsTo?: number;
  /** Name of the node that the new one dials first. */
  leader?: string | undefined;
  portFirst: number;
  address: AdminAddress;
  secrets: NodeSecrets;
  /** Number of founding members. */
  expect: number;
  /** See `#hasGrown`. */
  hasGrown: boolean;
  engine: NodeEngine | undefined;
  hostSettings: HostSettings;
  peerBind: string | undefined;
  /** Nodes that rejected their settings, or are down and get another address. Their containers are replaced. */
  refused: readonly FleetNode[];
  /** Numbers of the nodes that have a container already. */
  known: ReadonlySet<number>;
  /** Names of the volumes that existed before. They are kept, whatever fails. */
  volumes: ReadonlySet<string>;
  notices: Set<string>;
}

class ContainerFleet implements DockerFleet {
  readonly kind = 'docker';
  readonly name: string;
  readonly engine: Engine;
  readonly replacer: ContainerReplacer;
  readonly #options: DockerFleetOptions;

  constructor(options: DockerFleetOptions, engine: Engine) {
    this.name = options.name;
    this.engine = engine;
    this.#options = options;
    this.replacer = new ContainerReplacer({
      engine,
      options,
      givenSecrets,
      list: () => this.list(),
      plan: (node) => this.#planAgain(node),
    });
  }

  async up(
    count: number,
    onProgress: OnProgress = () => {},
    signal?: AbortSignal,
    isHealthy: HealthCheck = async () => true,
    findLeader?: FindLeader,
  ): Promise<UpResult> {
    const { present, founders, hasGrown, portFirst, volumes, networks } = await this.#survey();
    checkCount(this.name, count, Math.max(founders, ...present.map((node) => node.number), 0));
    const hostSettings = await this.#options.home.hostSettings();
    const refused = present.filter((node) => needsNewContainer(node, hostSettings));
    const kept = present.filter((node) => !refused.includes(node));
    const known = new Set(kept.map((node) => node.number));
    const { share, programs = {} } = this.#options;
    const wanted = share?.numbers ?? Array.from({ length: count }, (_, index) => index + 1);
    const missing = wanted.filter((number) => !known.has(number));
    const hasNodes = present.length > 0 || share?.hadNodes === true;
    const undo: Undo[] = [];
    const notices = new Set<string>();
    try {
      const address = await this.#adminAddress();
      // The container of a held node runs, and has its ports.
      for (const { name } of refused) await this.stop(name);
      await checkPorts(portFirst, missing, hasNodes, address.isThisMachine);
      await checkSitePorts(this.#options.programs?.siteAddress, missing, address);
      const peerBind = await findPeerBind(hostSettings, missing, address);
      const keptText = await this.#describeKept(kept, missing.length + (share?.added ?? 0));
      const hasSettled = (admin: string): Promise<boolean> => isHealthy(admin, 'live');
      const turns = { founders: foundersMax, cores: await this.#cores(), hasSettled, signal };
      let start: Starts<number>['start'] = async () => {};
      if (missing.length > 0) {
        const secrets = await this.#secrets(present, undo);
        // The networks are created after the image is ready: a pull may take minutes, and an `up` that is killed
        // meanwhile leaves nothing behind.
        const image = await ensureImage(this.engine, this.#options, onProgress, signal);
        const engine = await this.#nodeEngine(image, notices, programs);
        await this.#ensureNetworks(networks, undo);
        const expect = founders === 0 ? Math.min(count, foundersMax) : founders;
        const shared = { image, count, expect, portFirst, address, secrets, engine, hostSettings, peerBind };
        const timeouts = hasNodes ? {} : timeoutsForSize(wanted.length, turns.cores, notices);
        const settings = { ...timeouts, ...given(settingNames) };
        const plan: CreatePlan = { ...shared, programs, settings, hasGrown, refused, known, volumes, notices };
        start = this.#creator({ ...plan, growsTo: count - kept.filter(isRemoved).length }, missing, undo, findLeader);
        onProgress({ phase: 'nodes', text: `starting ${missing.length} of ${count} nodes` });
      }
      // The existing nodes start first, because the new ones cannot join without them.
      const staying = kept.filter((node) => !isRemoved(node));
      const revived = await this.#revive(staying, turns);
      await startInTurn(missing, {
        ...turns,
        start,
        look: (number) => this.#look(number),
        onStarted: (started) => onProgress({ phase: 'nodes', text: `${started} of ${missing.length} nodes started` }),
      });
      const text = describeUp(wanted.length - kept.filter(isRemoved).length, missing.length, revived) + keptText;
      onProgress({ phase: 'nodes', text, done: true });
      return {
        nodes: await this.list(),
        created: missing.map((number) => hostSettings.nodeName ?? nodeNameOf(number)),
        revived,
        notices: [...notices],
      };
    } catch (error) {
      // After an interruption the new nodes are kept, and the next `up` continues with them.
      if (signal?.aborted && (await this.list().catch(() => undefined))?.length !== 0) throw error;
      for (const step of hasNodes ? [] : undo.reverse()) await step().catch(() => {});
      if (signal?.aborted || error instanceof FleetError) throw error;
      throw explainRefusal(error, portFirst, hasNodes);
    }
  }

  /** Returns the function that creates one of these nodes. */
  #creator(plan: CreatePlan, numbers: readonly number[], undo: Undo[], findLeader: FindLeader | undefined) {
    const leaderFor = leaderOfMassJoin(numbers, plan.expect, () => this.#look(1), findLeader);
    return async (number: number) => this.#create(number, { ...plan, leader: await leaderFor(number) }, undo);
  }

  async #adminAddress(): Promise<AdminAddress> {
    return this.#options.share?.admin ?? findAdminAddress(this.engine);
  }

  /** The number of processor cores that the nodes share. */
  async #cores(): Promise<number> {
    const { NCPU = 1 } = (await this.engine.info()) as { NCPU?: number };
    return NCPU;
  }

  async #look(number: number): Promise<FleetNode | undefined> {
    const infos = await this.#infos(`${labels.node}=${nodeNameOf(number)}`);
    return (await readNodes(this.engine, infos))[0];
  }

  /** Returns access to the engine, only for nodes that run agents in containers or look for containers. */
  async #nodeEngine(image: string, notices: Set<string>, programs: AgentPrograms): Promise<NodeEngine | undefined> {
    const option = engineOption(programs);
    if (option === undefined) return undefined;
    const { engine, notices: found } = await findNodeEngine(this.engine, image, this.name, option);
    for (const notice of option === '--containers' ? found : []) notices.add(notice);
    return engine;
  }

  /** Lists what exists of this cluster, and reads the settings that its nodes share. */
  async #survey() {
    const { infos, networks, ...others } = await this.#find();
    const present = await readNodes(this.engine, infos);
    const expected = infos.map((info) => Number(info.Labels[labels.expect] ?? 0));
    const founders = this.#options.share?.founders ?? Math.max(0, ...expected);
    const used = Number(infos[0]?.Labels[labels.portFirst] ?? 0);
    const { portFirst } = this.#options;
    if (used !== 0 && portFirst !== undefined && portFirst !== used) {
      throw new FleetError(
        `Cluster "${this.name}" has its admin ports from ${used} on, which cannot be changed to ${portFirst}. ` +
          `Nothing was changed. Leave "--port" out, or "conclave down --volumes --name ${this.name}" first, which removes its data.`,
      );
    }
    const volumes = new Set(others.volumes.map(({ Name }) => Name));
    const hasGrown = await this.#hasGrown(present);
    return { present, founders, hasGrown, portFirst: used || portFirst || portFirstDefault, volumes, networks };
  }

  /** Whether the cluster is founded, and has other nodes than the first one. */
  async #hasGrown(present: readonly FleetNode[]): Promise<boolean> {
    const { home, share } = this.#options;
    const hasOthers = present.some((node) => node.number > 1 && !isRemoved(node)) || (share?.elsewhere.size ?? 0) > 0;
    return hasOthers && (await home.note())?.founded === true;
  }

  /** See `describeKept`. A container keeps its program and its settings, also when it is restarted. */
  async #describeKept(nodes: readonly FleetNode[], taking: number): Promise<string> {
    if (nodes.length === 0) return '';
    const setups = (await this.replacer.setups()).filter(({ name }) => nodes.some((node) => node.name === name));
    const { programs = {}, distDirectory, isRolling } = this.#options;
    const own = await readProgram(distDirectory).catch(() => undefined);
    const builds = setups.map(({ build }) => build);
    return (
      (own === undefined ? '' : describeOtherBuilds(builds, buildOf(own.hash), this.name)) +
      (isRolling ? '' : describeKept({ cluster: this.name, programs, kept: setups.map(keptNodeOf), taking }))
    );
  }

  /** See `ContainerHost`. */
  async #planAgain(node: Remade): Promise<() => Promise<void>> {
    const { number, image, programs, settings, container } = node;
    const { present, founders, hasGrown } = await this.#survey();
    const hostSettings = await this.#options.home.hostSettings();
    const address = await this.#adminAddress();
    const { apiCertificate, ...keys } = await this.#secrets(present, []);
    const before = present.filter((one) => one.number === number);
    const moved = before.filter((one) => one.joinAddress === undefined).map((one) => one.number);
    const plan: CreatePlan = {
      image,
      programs,
      settings,
      count: Math.max(number, ...present.map((one) => one.number)),
      expect: Math.max(founders, container.expect),
      hasGrown,
      portFirst: container.portFirst,
      address,
      secrets: { ...(!node.keepsKeys && keys), ...node.secrets, ...(node.https && { apiCertificate }) },
      engine: await this.#nodeEngine(image, new Set(), programs),
      hostSettings,
      peerBind: await findPeerBind(hostSettings, moved, address),
      refused: before,
      known: new Set(present.map((one) => one.number)),
      // A volume that an operator has restored by hand has no labels, so the survey does not find it.
      volumes: new Set([volumeOf(this.name, number)]),
      notices: new Set(),
    };
    return async () => {
      for (const { name } of before) await this.stop(name);
      await this.#create(number, plan, []);
    };
  }

  /**
   * Finds all containers, volumes and networks with the cluster's label. Throws `FleetError` when some were created
   * from another state directory: they belong to another cluster, whose secrets are there.
   */
  async #find() {
    const filters = { label: [`${labels.cluster}=${this.name}`] };
    const [infos, { Volumes }, networks] = await Promise.all([
      this.#infos(),
      this.engine.listVolumes({ filters: JSON.stringify(filters) }),
      this.engine.listNetworks({ filters }),
    ]);
    const volumes = Volumes ?? [];
    const { directory } = this.#options.home;
    const homes = [...infos, ...volumes, ...networks].map((found) => found.Labels?.[labels.home]);
    const other = homes.find((home) => home !== undefined && home !== directory);
    if (other === undefined) return { infos, volumes, networks };
    throw new FleetError(
      `This engine has a cluster "${this.name}" that was made with the state directory ${other}, not ${directory}. ` +
        `Nothing was changed. Run this with CONCLAVE_HOME=${dirname(other)}, or choose another name with "--name".`,
    );
  }

  async #secrets(present: readonly FleetNode[], undo: Undo[]): Promise<NodeSecrets> {
    const { home } = this.#options;
    const fromUser = await givenSecrets();
    const secrets = await home.secrets();
    if (secrets !== undefined) return { ...secrets, ...fromUser };
    if (present.length > 0) {
      throw new FleetError(
        `The secrets of cluster "${this.name}" are no longer in ${home.directory}, so no node can be added. Nothing was ` +
          `changed. Restore them, or remove the cluster and its data with "conclave down --volumes --name ${this.name}".`,
      );
    }
    undo.push(() => home.forget());
    return { ...(await home.makeSecrets()), ...fromUser };
  }

  async #ensureNetworks(found: readonly NetworkInspectInfo[], undo: Undo[]): Promise<void> {
    const { subnet, home } = this.#options;
    const ensure = async (Name: string, special: Partial<NetworkCreateOptions>): Promise<void> => {
      if (found.some((network) => network.Name === Name)) return;
      const Labels = { [labels.cluster]: this.name, [labels.home]: home.directory };
      const network = await this.engine.createNetwork({
        Name,
        CheckDuplicate: true,
        Driver: 'bridge',
        Labels,
        ...special,
      });
      undo.push(() => network.remove());
    };
    const ensureAdmin = async (): Promise<void> => {
      try {
        await ensure(adminNetworkOf(this.name), { Options: { 'com.docker.network.bridge.enable_icc': 'false' } });
      } catch (error) {
        // The engine's machine lacks the kernel module "br_netfilter" (rootless Docker, small virtual machines).
        // Without it nodes can reach each other in this network as well, but they are not told the addresses.
        if (!/br_netfilter|bridge-nf-call|inter-container communication/i.test(engineMessage(error))) throw error;
        await ensure(adminNetworkOf(this.name), {});
      }
    };
    const IPAM = { Driver: 'default', Config: [{ Subnet: subnet }] };
    // The only node of a joined host has no neighbours.
    if ((await home.hostSettings()).nodeName !== undefined) return ensureAdmin();
    await ensure(networkOf(this.name), { Internal: true, ...(subnet === undefined ? {} : { IPAM }) });
    await ensureAdmin();
  }

  async #create(number: number, plan: CreatePlan, undo: Undo[]): Promise<void> {
    const { count, expect, hasGrown, secrets, refused, known, volumes, notices, leader, ...made } = plan;
    const before = refused.find((node) => node.number === number);
    if (before !== undefined) await this.engine.getContainer(before.handle).remove({ force: true });
    // Dials to the many nodes of a large cluster that start later would keep the founders from finding each other.
    const isThere = (other: number): boolean => other <= Math.max(expect, number) || known.has(other);
    const join = Array.from({ length: count }, (_, index) => index + 1)
      .filter((other) => other !== number && isThere(other))
      .sort((a, b) => Number(nodeNameOf(b) === leader) - Number(nodeNameOf(a) === leader));
    const { programs } = plan;
    const own = { cluster: this.name, number, join, home: this.#options.home.directory, share: this.#options.share };
    const founds = { expect: number <= expect ? expect : 0, isFormerFounder: hasGrown && expect === 1 && number === 1 };
    const options = containerOptions({
      ...made,
      ...(programs.expose && { address: { ...made.address, bind: allAddresses } }),
      ...own,
      ...founds,
      allowsPlainHttp: await this.#options.home.allowsPlainHttp(),
      secrets,
    });
    const { container, warnings } = await this.#makeContainer(options);
    for (const warning of warnings) notices.add(`The Docker engine warns: ${warning}`);
    const remove = async (): Promise<void> => {
      await container.remove({ force: true });
      const volume = volumeOf(this.name, number);
      if (!volumes.has(volume)) await this.engine.getVolume(volume).remove();
    };
    try {
      await this.#putSecrets(container.id, secrets);
      if (plan.hostSettings.nodeName === undefined) await this.#attach(container.id, number);
      const EndpointConfig = { Aliases: programs.earlierApi ? [earlierManagerName] : [] };
      for (const name of new Set(programs.discover))
        await this.engine.getNetwork(name).connect({ Container: container.id, EndpointConfig });
      await container.start();
    } catch (error) {
      // The node never ran, so no other node relies on it.
      await remove().catch(() => {});
      throw error;
    }
    undo.push(remove);
  }

  /**
   * Creates a container. The `down` of another cluster may have removed the image meanwhile; it is then built again.
   */
  async #makeContainer(planned: ContainerCreateOptions) {
    const options = await withMachineName(this.engine, planned);
    try {
      return await this.engine.makeContainer(options);
    } catch (error) {
      if (engineStatus(error) !== 404 || !/no such image/i.test(engineMessage(error))) throw error;
      await ensureImage(this.engine, this.#options, () => {});
      return this.engine.makeContainer(options);
    }
  }

  /** Copies the secrets to the volume, because the root file system is read-only for the engine as well. */
  async #putSecrets(container: string, secrets: NodeSecrets): Promise<void> {
    await this.engine.getContainer(container).putArchive(secretsArchive(secrets), { path: '/data' });
  }

  async #revive(
    present: readonly FleetNode[],
    turns: Pick<Starts<FleetNode>, 'founders' | 'cores' | 'hasSettled' | 'signal'>,
  ): Promise<string[]> {
    const down = present.filter((node) => node.state !== 'running' || !node.connected);
    const isStarted = ({ state }: FleetNode): boolean => state === 'running' || state === 'paused';
    const secrets = down.every(isStarted) ? undefined : await this.#options.home.secrets();
    const archived = secrets && { ...secrets, ...(await givenSecrets()) };
    const start = async (node: FleetNode): Promise<void> => {
      // An `up` that was killed may have created the container without secrets, and the variables for agents may have
      // changed.
      if (archived !== undefined && !isStarted(node)) await this.#putSecrets(node.handle, archived);
      if (!node.connected) await this.#attach(node.handle, node.number);
      if (node.state === 'paused') await this.unpause(node.name);
      else if (node.state !== 'running') await this.start(node.name);
    };
    await startInTurn(down, { ...turns, start, look: ({ number }) => this.#look(number) });
    return down.map((node) => node.name);
  }

  async #infos(...more: string[]) {
    return this.engine.listContainers({ all: true, filters: { label: [`${labels.cluster}=${this.name}`, ...more] } });
  }

  async whyOutOfReach(): Promise<string | undefined> {
    const node = (await this.list()).find(({ state }) => state === 'running');
    if (node === undefined || (await isReached(node.admin))) return undefined;
    // The node may have begun to listen between the two checks.
    if (!(await this.#answersInside(node.handle)) || (await isReached(node.admin))) return undefined;
    return (
      `${node.name} answers inside its container, but ${node.admin} cannot be reached from here. The Docker engine at ` +
      `${this.engine.endpoint.host} is on another machine, or in a virtual one that does not pass its ports on`
    );
  }

  async #answersInside(container: string): Promise<boolean> {
    const Cmd = ['/usr/local/bin/node', '-e', askOwnPort];
    try {
      const exec = await this.engine.getContainer(container).exec({ Cmd, AttachStdout: true });
      const output = await exec.start({});
      await finished(output.resume());
      return (await exec.inspect()).ExitCode === 0;
    } catch (error) {
      // The container has exited meanwhile, or was removed.
      if ([404, 409].includes(engineStatus(error) ?? 0)) return false;
      throw error;
    }
  }

  async place(): Promise<EnginePlace> {
    const { host, setting } = this.engine.endpoint;
    const { ID: id = '' } = (await this.engine.info()) as { ID?: string };
    return { host, id, setting };
  }

  async list(): Promise<FleetNode[]> {
    return readNodes(this.engine, await this.#infos());
  }

  async #container(name: string) {
    return this.engine.getContainer(findNode(await this.list(), name).handle);
  }

  async kill(node: string): Promise<void> {
    await unlessStatus((await this.#container(node)).kill({ signal: 'SIGKILL' }), 409);
  }

  async stop(node: string): Promise<void> {
    await unlessStatus((await this.#container(node)).stop(), 304);
  }

  async start(node: string): Promise<void> {
    const present = await this.list();
    const found = findNode(present, node);
    // The settings of a container cannot be changed, and these date from when the node was alone.
    if (isDown(found) && (await this.#hasGrown(present)) && (await this.#foundsAlone(found)))
      return this.replacer.recreate(found);
    const container = this.engine.getContainer(found.handle);
    // The container of a held node runs.
    if (found.state === 'exited') await unlessStatus(container.stop(), 304);
    await unlessStatus(container.start(), 304);
  }

  async #foundsAlone({ number, handle }: FleetNode): Promise<boolean> {
    return number === 1 && (await this.engine.getContainer(handle).inspect()).Config.Env.includes('CONCLAVE_EXPECT=1');
  }

  async putDataFile(node: string, name: string, text: string): Promise<void> {
    await (await this.#container(node)).putArchive(fileArchive(name, text), { path: '/data' });
  }

  async pause(node: string): Promise<void> {
    await (await this.#container(node)).pause();
  }

  async unpause(node: string): Promise<void> {
    await (await this.#container(node)).unpause();
  }

  async disconnect(node: string): Promise<void> {
    const { handle } = findNode(await this.list(), node);
    await this.engine.getNetwork(networkOf(this.name)).disconnect({ Container: handle, Force: true });
  }

  async connect(node: string): Promise<void> {
    const { handle, number } = findNode(await this.list(), node);
    await this.#attach(handle, number);
  }

  async #attach(container: string, number: number): Promise<void> {
    const network = this.engine.getNetwork(networkOf(this.name));
    await network.connect({ Container: container, EndpointConfig: { Aliases: [hostOf(this.name, number)] } });
  }

  async address(node: string): Promise<string> {
    const { NetworkSettings } = await (await this.#container(node)).inspect();
    return NetworkSettings.Networks[networkOf(this.name)]?.IPAddress ?? '';
  }

  async logs(node: string, linesMax = 200): Promise<string> {
    const container = await this.#container(node);
    return readLogFrames(await container.logs({ stdout: true, stderr: true, tail: linesMax, follow: false }));
  }

  /** Lists the containers that nodes created for agents and did not remove, since a dead node removes nothing. */
  async #agentContainers(): Promise<string[]> {
    const found = await this.engine.listContainers({ all: true, filters: { label: [labels.owner] } });
    return found.filter((one) => one.Labels[labels.owner]?.startsWith(`${this.name}/`)).map(({ Id }) => Id);
  }

  async #removeAgentContainers(): Promise<string[]> {
    const agents = await this.#agentContainers();
    await inParallel(agents, inFlightMax, (Id) =>
      unlessStatus(this.engine.getContainer(Id).remove({ force: true, v: true }), 404),
    );
    return agents;
  }

  async stopAll(): Promise<string[]> {
    const nodes = await readNodes(this.engine, (await this.#find()).infos);
    await Promise.all(
      nodes.map(async ({ handle, state }) => {
        const container = this.engine.getContainer(handle);
        if (state === 'paused') await container.unpause();
        // Also for a held node, whose container runs. The engine does not restart a container that was stopped.
        await unlessStatus(container.stop(), 304);
      }),
    );
    await this.#removeAgentContainers();
    return nodes.filter((node) => !isDown(node)).map(({ name }) => name);
  }

  async down({ images = false, onNotice }: DownOptions = {}): Promise<string[]> {
    const { engine } = this;
    const { infos, volumes, networks } = await this.#find();
    await inParallel(infos, inFlightMax, ({ Id }) =>
      unlessStatus(engine.getContainer(Id).remove({ force: true }), 404),
    );
    const agents = await this.#removeAgentContainers();
    await inParallel(volumes, inFlightMax, ({ Name }) => unlessStatus(engine.getVolume(Name).remove(), 404));
    const removedNetworks: string[] = [];
    for (const network of networks) {
      if (await removeNetwork(engine, network)) removedNetworks.push(network.Name);
      else onNotice?.(describeMiscounted(network.Name));
    }
    const used = infos.map(({ Image }) => Image);
    const unused = images ? await removeImages(engine, this.name, used) : [];
    await this.#options.home.forget();
    return [
      ...infos.map((info) => `container ${info.Names[0]?.slice(1) ?? info.Id}`),
      ...agents.map((id) => `container of an agent ${id.slice(0, 12)}`),
      ...volumes.map((volume) => `volume ${volume.Name}`),
      ...removedNetworks.map((name) => `network ${name}`),
      ...unused.map((image) => `image ${image}`),
    ];
  }
}

/**
 * Removes a network. Returns false if the engine refuses although no container is connected: Docker can miscount the
 * endpoints of containers that start or end at the same time (moby/moby#42119), and counts again only when it restarts.
 */
async function removeNetwork(engine: Engine, { Id, Name }: NetworkInspectInfo): Promise<boolean> {
  const network = engine.getNetwork(Id);
  let connected: string[] | undefined;
  const remove = network.remove().catch(async (error: unknown) => {
    if (!/active endpoints/.test(engineMessage(error))) throw error;
    connected = Object.values((await network.inspect()).Containers ?? {}).map((container) => container.Name);
  });
  await unlessStatus(remove, 404);
  if (connected === undefined) return true;
  if (connected.length === 0) return false;
  throw new FleetError(
    `Docker does not remove the network ${Name}, since it is in use by ${connected.join(', ')}. The nodes and their ` +
      `data are removed. Run "docker network disconnect --force ${Name} ${connected[0]}", and then "conclave down --volumes" again.`,
  );
}

const describeMiscounted = (network: string): string =>
  `Docker has miscounted the containers of the empty network ${network}, and does not remove it. The next "conclave up" ` +
  `with this state directory uses it again. After a restart of Docker, "docker network rm ${network}" removes it.`;

const isDown = ({ state }: FleetNode): boolean => state === 'exited' || state === 'created';

/**
 * A container keeps the settings that it was created with. A node that rejected them, or is down and gets another
 * address, gets a new container with the old volume.
 */
const needsNewContainer = (node: FleetNode, hostSettings: HostSettings): boolean =>
  node.exitCode === exitCodeSettings || (isDown(node) && hasOtherSettings(node, hostSettings));

/** Returns the address on which the peer ports of new nodes are published, if any. Throws `FleetError`. */
async function findPeerBind(
  { joinAddress }: HostSettings,
  numbers: readonly number[],
  { isThisMachine }: AdminAddress,
) {
  if (joinAddress === undefined) return undefined;
  if (numbers.length > 0 && isLoopback(joinAddress)) {
    throw new FleetError(
      `Nodes in containers cannot meet others at ${joinAddress.host}, which is their own loopback. No node was started. Use ` +
        '"--processes", or give "--join-address" with an address of this machine in a network.',
    );
  }
  await checkPeerPorts(joinAddress, numbers, isThisMachine);
  return boundHostOf(joinAddress, isThisMachine);
}

/** Whether the address, which may be on another machine, accepts connections. */
function isReached(url: string): Promise<boolean> {
  const { hostname, port } = new URL(url);
  return isAnswered(Number(port || 80), hostname.replace(/^\[(.*)\]$/, '$1'), reachWithinMs);
}

/** The secrets that the environment of `up` names. Throws `FleetError`. */
async function givenSecrets(): Promise<Pick<NodeSecrets, UserSecret>> {
  return {
    agentVariables: await readFileNamedBy(agentVariablesName, 'lines NAME=value'),
    backupSecrets: await readFileNamedBy(backupSecretsName, 'lines NAME=value'),
    extraCa: await readFileNamedBy(extraCaName, 'certificates in PEM'),
    otlpHeaders: givenOtlpHeaders(),
    siteProxy: givenProxy(),
    webhookSecret: await readFileNamedBy(webhookSecretName, 'the secret of the webhook'),
  };
}

async function readFileNamedBy(variable: string, content: string): Promise<Uint8Array | undefined> {
  const { [variable]: file = '' } = given([variable]);
  if (file === '') return undefined;
  return readFile(file).catch((error: Error) => {
    throw new FleetError(
      `${variable} names a file that cannot be read (${error.message}). Nothing was changed. Name one with ${content}.`,
    );
  });
}

function describeUp(count: number, created: number, revived: readonly string[]): string {
  const parts = [
    created > 0 ? `${created} made` : '',
    revived.length > 0 ? `${revived.join(', ')} started again` : '',
  ].filter((part) => part !== '');
  return `${count} ${count === 1 ? 'node runs' : 'nodes run'}${parts.length > 0 ? ` (${parts.join('; ')})` : ' already'}`;
}
