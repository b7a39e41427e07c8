import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, open, stat, writeFile } from 'node:fs/promises';
import { getCompileCacheDir } from 'node:module';
import { availableParallelism } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { engineOption, localEngineSocket, programVariables } from '../../../docker/agent-programs.ts';
import {
  checkClusterName,
  checkCount,
  exitCodeRemoved,
  exitCodeUnusableDisk,
  type Fleet,
  FleetError,
  type FleetNode,
  findNode,
  foundersMax,
  type HealthCheck,
  isRemoved,
  type OnProgress,
  type Replacer,
  type UpResult,
} from '../../../docker/fleet.ts';
import { checkOwnPeerPort, checkPorts, freePort, peerPortFor } from '../../../docker/host-port.ts';
import {
  announcedOf,
  boundHostOf,
  checkPeerPorts,
  multiaddrOf,
  peerPortOf,
  withInvitation,
} from '../../../docker/join-address.ts';
import { describeKept, describeOtherBuilds } from '../../../docker/kept-settings.ts';
import {
  agentVariablesName,
  backupSecretsName,
  extraCaName,
  given,
  growthVariables,
  localSettingNames,
  otlpFileNames,
  otlpHeadersNames,
  proxyNames,
  settingNames,
  strategiesName,
  timeoutsForSize,
  webhookSecretName,
} from '../../../docker/node-settings.ts';
import { buildOf, readNote, readProgram } from '../../../docker/program.ts';
import { checkSitePorts, sitePortOf, siteVariables } from '../../../docker/site-port.ts';
import { type Starts, startInTurn } from '../../../docker/start-in-turn.ts';
import { definedIn, keptNodeOf } from '../../../docker/upgrade/given-settings.ts';
import { KeptPrograms } from '../../../docker/upgrade/kept-programs.ts';
import type { AgentPrograms, NodeSetup } from '../../../docker/upgrade/node-setup.ts';
import { type Home, invitationFileOf } from './home.ts';
import { accessHome } from './home-access.ts';
import { certificateFiles, hasCertificate } from './home-certificate.ts';
import { lookAtProcess, signalProcess, stateOfProcess } from './process-identity.ts';
import { type ProcessRecord, ProcessRecords } from './process-record.ts';
import { forgetUnusedPrograms } from './upgrade-journal.ts';

const portFirstDefault = 8_000;
/** Longer than the 10 s that a node takes at most, because on a busy machine its last timer may be late. */
const stopTimeoutMs = 15_000;
const exitPollMs = 20;
/** Exit code of a node that rejected its settings. */
const exitCodeSettings = 64;
/** Flags and variables of the image, which docker/Dockerfile explains. */
const nodeFlags = [
  '--gc-memory-reducer-start-delay-ms=2000',
  '--max-semi-space-size=8',
  '--no-parallel-scavenge',
  '--heap-growing-percent=200',
];
const imageVariables = { NODE_ENV: 'production', MALLOC_ARENA_MAX: '2' };
const addressOf = (port: number): string => `/ip4/127.0.0.1/tcp/${port}`;
const adminOf = ({ https, adminPort }: ProcessRecord): string => `${https ? 'https' : 'http'}://127.0.0.1:${adminPort}`;
const logTailBytesMax = 4 * 1024 * 1024;

const readAtStartNames = [agentVariablesName, webhookSecretName, extraCaName, ...otlpFileNames];

/**
 * Returns the settings for nodes from the environment of `up`. Paths become absolute, because a node has a working
 * directory of its own.
 */
function settingsNow(): Record<string, string> {
  const paths = Object.entries(given([strategiesName, backupSecretsName, ...readAtStartNames]));
  const whole = paths.map(([name, path]) => [name, path && resolve(path)]);
  return {
    ...given([...settingNames, ...localSettingNames, ...otlpHeadersNames, ...proxyNames]),
    ...Object.fromEntries(whole),
  };
}

/**
 * Nodes keep their compiled code where this command keeps its own, which halves the processor time until a node is
 * ready. Node adds a directory for its version to the one that it is given.
 */
function compileCache(): Record<string, string> {
  const used = getCompileCacheDir();
  return used === undefined ? {} : { NODE_COMPILE_CACHE: dirname(used) };
}

/**
 * Returns the addresses of a node: those of the join address, else a port on loopback. `near` is for the other nodes of
 * the fleet, since this machine may not know the name under which others reach it.
 */
async function addressesOf({ number, peerPort, hostSettings: { joinAddress, nodeName } = {} }: ProcessRecord) {
  const alone = addressOf(peerPort);
  if (joinAddress === undefined) return { listen: alone, near: alone, announce: [alone] };
  const port = peerPortOf(joinAddress, number);
  const bound = await boundHostOf(joinAddress);
  const far = announcedOf(joinAddress, number);
  const near = bound === '0.0.0.0' && nodeName === undefined ? addressOf(port) : far;
  return { listen: multiaddrOf(bound, port), near, announce: [...new Set([far, near])] };
}

/** The name of a node in the cluster. `record.name` is that of its directory. */
const nameOf = ({ name, hostSettings }: ProcessRecord): string => hostSettings?.nodeName ?? name;

/** Returns the settings of a node's last start. */
function settingsOf({ settings = {}, programs = {} }: ProcessRecord): Record<string, string> {
  const socket = settings['CONCLAVE_CONTAINERS'] ?? settings['CONCLAVE_DISCOVERY_SOCKET'] ?? '/var/run/docker.sock';
  return { ...settings, ...programVariables(programs, socket) };
}

/**
 * Returns the socket of the engine for agents in containers or for discovery: that of the Docker command line, unless
 * the settings name one.
 */
async function engineSettings({
  programs,
  settings = {},
}: Pick<ProcessRecord, 'programs' | 'settings'>): Promise<Record<string, string>> {
  const option = engineOption(programs);
  const variable = option === '--containers' ? 'CONCLAVE_CONTAINERS' : 'CONCLAVE_DISCOVERY_SOCKET';
  if (option === undefined || variable in { ...settings, ...settingsNow() }) return {};
  return { [variable]: await localEngineSocket(option) };
}

export interface ProcessFleetOptions {
  name: string;
  home: Home;
  /** Directory of the built program. */
  distDirectory: string;
  /**
   * Admin port of node-1; the other nodes get the ports that follow. Default: the port of existing nodes, else 8000.
   */
  portFirst?: number | undefined;
  /** Interpreters and images for agents on the nodes, in place of those in the environment. */
  programs?: AgentPrograms | undefined;
  /** As for containers. */
  isRolling?: boolean | undefined;
}

/** Creates a fleet of processes on this machine, which keep running after the command that started them. */
export function createProcessFleet(options: ProcessFleetOptions): Fleet {
  checkClusterName(options.name);
  return new ProcessFleet(options);
}

class ProcessFleet implements Fleet {
  readonly kind = 'processes';
  readonly name: string;
  readonly #options: ProcessFleetOptions;
  readonly #records: ProcessRecords;
  readonly #kept: KeptPrograms;
  readonly replacer: Replacer = {
    setups: async () => Promise.all((await this.#records.list()).map((record) => this.#setupOf(record))),
    given: async () => ({ programs: this.#options.programs ?? {}, settings: settingsNow() }),
    // Each start keeps its program.
    keepProgram: async () => {},
    prepare: async (setup) => void (await engineSettings(setup)),
    replace: (setup) => this.#replace(setup),
  };
  /** Exit codes of processes that this object started. */
  readonly #exitCodes = new Map<string, number>();

  constructor(options: ProcessFleetOptions) {
    this.name = options.name;
    this.#options = options;
    this.#records = new ProcessRecords(options.home.directory);
    this.#kept = new KeptPrograms(options.home.directory);
  }

  async up(
    count: number,
    onProgress: OnProgress = () => {},
    signal?: AbortSignal,
    isHealthy: HealthCheck = async () => true,
  ): Promise<UpResult> {
    const { home, distDirectory } = this.#options;
    const present = await this.#records.list();
    const founders = Math.max(0, ...present.map((record) => record.expect));
    checkCount(this.name, count, Math.max(founders, ...present.map((record) => record.number), 0));
    const portFirst = this.#portFirst(present);
    const known = new Set(present.map((record) => record.number));
    const missing = Array.from({ length: count }, (_, index) => index + 1).filter((number) => !known.has(number));
    await checkPorts(portFirst, missing, present.length > 0);
    await this.#checkPeerPorts(missing);
    await checkSitePorts(this.#options.programs?.siteAddress, missing);
    const keptText = await this.#describeKept(missing.length, buildOf((await readProgram(distDirectory)).hash));
    const hadSecrets = (await home.secrets()) !== undefined;
    const withData = await this.#records.namesWithData();
    const hadNodes = present.length > 0 || withData.length > 0;
    if (!hadSecrets && hadNodes) throw secretsLost(this.name, home.directory);
    const made: ProcessRecord[] = [];
    const notices = new Set<string>();
    try {
      if (!hadSecrets) await home.makeSecrets();
      if (missing.length > 0) await this.#keep(distDirectory);
      if (missing.length > 0) onProgress({ phase: 'nodes', text: `starting ${missing.length} of ${count} processes` });
      made.push(...(await this.#plan(missing, present, portFirst, founders || Math.min(count, foundersMax))));
      const cores = availableParallelism();
      if (present.length === 0) for (const one of made) one.settings = timeoutsForSize(count, cores, notices);
      const turns = { founders: foundersMax, cores, hasSettled: (admin: string) => isHealthy(admin, 'live'), signal };
      const look = async ({ name }: { name: string }) => this.#look(await this.#record(name));
      // The existing nodes start first, because the new ones cannot join without them.
      const staying = (await this.list()).filter((node) => !isRemoved(node));
      const down = staying.filter((node) => known.has(node.number) && node.state !== 'running');
      await this.#reviveAll(down, { ...turns, look });
      await startInTurn(made, {
        ...turns,
        start: (record) => this.#spawn(record, staying.length),
        look,
        onStarted: (started) => onProgress({ phase: 'nodes', text: `${started} of ${made.length} processes started` }),
      });
      await forgetUnusedPrograms(
        home,
        (await this.#records.list()).map(({ build }) => build),
      );
      const revived = down.map((node) => node.name);
      const extra = [
        made.length > 0 ? `${made.length} made` : '',
        revived.join(', ') && `${revived.join(', ')} started again`,
      ];
      const what = staying.length === 1 ? 'process runs' : 'processes run';
      const text = `${staying.length} ${what} (${extra.filter((part) => part !== '').join('; ') || 'already'})${keptText}`;
      onProgress({ phase: 'nodes', text, done: true });
      return { nodes: await this.list(), created: made.map(nameOf), revived, notices: [...notices] };
    } catch (error) {
      if (signal?.aborted) throw error;
      // A new node that has run in an existing cluster may already be a voter or have replicas of states, so it stays.
      // Data from before this command stays in any case.
      const isLeft = ({ name, process }: ProcessRecord) =>
        withData.includes(name) || (hadNodes && process !== undefined);
      for (const { name } of made.filter((record) => !isLeft(record))) {
        await this.kill(name).catch(() => {});
        await this.#records.remove(name);
      }
      if (!hadSecrets) await home.forget();
      throw error;
    }
  }

  async #checkPeerPorts(numbers: readonly number[]): Promise<void> {
    const { joinAddress } = await this.#options.home.hostSettings();
    if (joinAddress !== undefined) await checkPeerPorts(joinAddress, numbers);
  }

  /** See `describeKept`. A process gets the current settings when it is restarted. */
  async #describeKept(made: number, ownBuild: string): Promise<string> {
    const { programs = {}, isRolling } = this.#options;
    const stays = new Set((await this.list()).filter(({ state }) => state !== 'exited').map(({ name }) => name));
    const setups = await this.replacer.setups();
    const kept = setups.filter(({ name }) => stays.has(name));
    const told = { cluster: this.name, programs, settings: settingsNow(), taking: made + setups.length - kept.length };
    const builds = kept.map(({ build }) => build);
    return (
      describeOtherBuilds(builds, ownBuild, this.name) +
      (isRolling ? '' : describeKept({ ...told, kept: kept.map(keptNodeOf) }))
    );
  }

  async #setupOf(record: ProcessRecord): Promise<NodeSetup> {
    const { number, build, programs = {}, settings = {}, https = false } = record;
    const startedMs = await this.#records.startedMs(record.name);
    // A node that has never run is going to get the program of this command.
    const unstarted = record.process === undefined ? this.#options.distDirectory : undefined;
    const directory = build === undefined ? unstarted : this.#kept.directoryOf(build);
    const formats = directory === undefined ? undefined : (await readNote(directory)).formats;
    // A node reads these files only when it starts.
    const lacking: string[] = [];
    for (const [name, file] of Object.entries(given(readAtStartNames)))
      if (file !== '' && (await isChangedSince(file, startedMs))) lacking.push(name);
    return { name: nameOf(record), number, build, formats, programs, settings, https, lacking };
  }

  #keep(directory: string): Promise<string> {
    return accessHome(this.#options.home.directory, () => this.#kept.keep(directory));
  }

  async #replace({ name, build, programs, settings, https }: NodeSetup): Promise<void> {
    const own = { ...(await engineSettings({ programs, settings })), ...settings };
    await this.stop(name);
    const record = await this.#record(name);
    await this.#launch({ ...record, build, isPinned: true, programs, settings: own, https, before: undefined });
  }

  #portFirst(present: readonly ProcessRecord[]): number {
    const { portFirst } = this.#options;
    const [first] = present;
    if (first === undefined) return portFirst ?? portFirstDefault;
    const used = first.adminPort - first.number + 1;
    if (portFirst === undefined || portFirst === used) return used;
    throw new FleetError(
      `Cluster "${this.name}" has its admin ports from ${used} on, which cannot be changed to ${portFirst}. ` +
        `Nothing was changed. Leave "--port" out, or "conclave down --volumes --name ${this.name}" first, which removes its data.`,
    );
  }

  /**
   * Records the settings of all new nodes before the first of them starts, because each must know the others' ports.
   */
  async #plan(
    numbers: readonly number[],
    present: readonly ProcessRecord[],
    portFirst: number,
    founders: number,
  ): Promise<ProcessRecord[]> {
    const planned: ProcessRecord[] = [];
    const hostSettings = await this.#options.home.hostSettings();
    const https = hasCertificate(this.#options.home.directory) && { https: true };
    const adminPorts = numbers.map((number) => portFirst + number - 1);
    const peerPorts = new Set(present.map((record) => record.peerPort));
    const isTaken = (port: number): boolean => adminPorts.includes(port) || peerPorts.has(port);
    for (const number of numbers) {
      const adminPort = portFirst + number - 1;
      let peerPort = await peerPortFor(adminPort);
      for (let tries = 0; isTaken(peerPort) && tries < 100; tries++) peerPort = await freePort();
      peerPorts.add(peerPort);
      const expect = number <= founders ? founders : 0;
      planned.push({
        name: `node-${number}`,
        number,
        adminPort,
        peerPort,
        expect,
        hostSettings,
        ...https,
        process: undefined,
      });
    }
    for (const record of planned) await this.#records.write(record);
    return planned;
  }

  /** `growsTo`: the number of nodes when all new ones have joined, if this is one of them. */
  async #spawn(record: ProcessRecord, growsTo?: number): Promise<void> {
    const directory = this.#records.directoryOf(record.name);
    // A node keeps the settings that it was created with until others are given, whichever command restarts it.
    const { programs, settings, before } = record;
    const kept =
      before !== undefined && (await wasRefused(join(directory, 'node.log'))) ? before : { programs, settings };
    record.before = kept;
    record.programs = { ...kept.programs, ...definedIn(this.#options.programs) };
    if (record.programs.expose && hasCertificate(this.#options.home.directory)) record.https = true;
    record.settings = kept.settings;
    record.settings = { ...(await engineSettings(record)), ...record.settings, ...settingsNow() };
    if (!record.isPinned) record.build = await this.#keep(this.#options.distDirectory);
    await this.#launch(record, growthVariables(record.expect, growsTo));
  }

  /**
   * The directory of the program that a node is started from. Nodes share their compiled code by its path, so the kept
   * copy is used only where it has to be.
   */
  #programOf({ isPinned, build }: ProcessRecord): string {
    return isPinned && build !== undefined ? this.#kept.directoryOf(build) : this.#options.distDirectory;
  }

  async #launch(record: ProcessRecord, more: NodeJS.ProcessEnv = {}): Promise<void> {
    const { home } = this.#options;
    const directory = this.#records.directoryOf(record.name);
    await mkdir(join(directory, 'data'), { recursive: true, mode: 0o700 });
    record.hostSettings = await home.hostSettings();
    const { listen, announce } = await addressesOf(record);
    const addresses = { CONCLAVE_LISTEN: listen, CONCLAVE_ANNOUNCE: announce.join(',') };
    const variables = {
      ...this.#environment(record, directory),
      ...addresses,
      ...(!record.https && (await home.allowsPlainHttp()) && { CONCLAVE_UNSAFE_PLAIN_HTTP: 'on' }),
      ...(await this.#meeting(record)),
      ...more,
    };
    await using log = await open(join(directory, 'node.log'), 'a', 0o600);
    const child = spawn(process.execPath, [...nodeFlags, join(this.#programOf(record), 'node.mjs')], {
      cwd: directory,
      detached: true,
      stdio: ['ignore', log.fd, log.fd],
      env: withInvitation(variables, record.hostSettings, invitationFileOf(home)),
    });
    child.on('exit', (code) => this.#exitCodes.set(record.name, code ?? 137));
    await new Promise<void>((resolve, reject) => child.once('spawn', resolve).once('error', reject));
    child.unref();
    this.#exitCodes.delete(record.name);
    // A process that ended at once has no identity to record; its log says why it ended.
    const seen = await lookAtProcess(child.pid as number);
    record.process = seen && { pid: seen.pid, started: seen.started, command: seen.command };
    await this.#records.write(record);
  }

  /**
   * Returns the nodes to dial first, and whether the node may found a cluster. A node that lost its disk must not found
   * a second cluster beside the existing one.
   */
  async #meeting({ name, expect }: ProcessRecord): Promise<NodeJS.ProcessEnv> {
    // Dials to the many nodes of a large cluster that start later would keep the founders from finding each other.
    const others = (await this.#records.list()).filter(
      (other) => other.name !== name && (other.expect > 0 || other.process !== undefined),
    );
    const hasStore = (other: ProcessRecord): boolean =>
      existsSync(join(this.#records.directoryOf(other.name), 'data', 'store'));
    const isFounded = (await this.#options.home.note())?.founded === true && others.some(hasStore);
    const addresses = await Promise.all(others.map(addressesOf));
    return {
      CONCLAVE_JOIN: addresses.map(({ near }) => near).join(','),
      CONCLAVE_EXPECT: String(isFounded ? 0 : expect),
    };
  }

  #environment(record: ProcessRecord, directory: string): NodeJS.ProcessEnv {
    const { home } = this.#options;
    const { cert, key } = certificateFiles(home.directory);
    const joinKey = join(home.directory, 'secrets', 'join.key');
    return {
      ...given(['PATH', 'HOME', 'LANG', 'TZ', 'TMPDIR']),
      CONCLAVE_ADMIN_HOST: '127.0.0.1',
      ...settingsOf(record),
      ...siteVariables(sitePortOf(record.programs?.siteAddress, record.number), 'process'),
      ...imageVariables,
      ...compileCache(),
      CONCLAVE_DATA: join(directory, 'data'),
      CONCLAVE_LOG_FILE: join(directory, 'node.log'),
      CONCLAVE_NAME: record.name,
      CONCLAVE_ADMIN_PORT: String(record.adminPort),
      CONCLAVE_ADMIN_URL: adminOf(record),
      ...(record.https && { CONCLAVE_TLS_CERT_FILE: cert, CONCLAVE_TLS_KEY_FILE: key }),
      CONCLAVE_NETWORK_KEY_FILE: join(home.directory, 'secrets', 'network.key'),
      CONCLAVE_TOKEN_PUBLIC_KEY_FILE: join(home.directory, 'secrets', 'token-public.pem'),
      ...(existsSync(joinKey) && { CONCLAVE_JOIN_KEY_FILE: joinKey }),
      CONCLAVE_TYPES: join(this.#programOf(record), 'agents'),
    };
  }

  /** Throws the first failure only at the end, so that a node that cannot start does not keep the others down. */
  async #reviveAll(nodes: readonly FleetNode[], turns: Omit<Starts<FleetNode>, 'start'>): Promise<void> {
    const failures: unknown[] = [];
    const start = (node: FleetNode) => this.#revive(node).catch((error) => void failures.push(error));
    await startInTurn(nodes, { ...turns, start });
    if (failures.length > 0) throw failures[0];
  }

  async #revive(node: FleetNode): Promise<void> {
    if (node.state === 'paused') await this.unpause(node.name);
    else await this.start(node.name);
  }

  async whyOutOfReach(): Promise<undefined> {}

  async place(): Promise<undefined> {}

  async list(): Promise<FleetNode[]> {
    const records = await this.#records.list();
    return Promise.all(records.map((record) => this.#look(record)));
  }

  async #exitCodeOf(name: string): Promise<number | undefined> {
    const directory = this.#records.directoryOf(name);
    if (await wasRemoved(directory)) return exitCodeRemoved;
    // Only the command that started a process learns its exit code.
    const isRefused = existsSync(join(directory, 'data', 'refused'));
    return this.#exitCodes.get(name) ?? (isRefused ? exitCodeUnusableDisk : undefined);
  }

  async #look(record: ProcessRecord): Promise<FleetNode> {
    const state = record.process && (await stateOfProcess(record.process));
    const { joinAddress } = record.hostSettings ?? {};
    return {
      name: nameOf(record),
      number: record.number,
      ...(joinAddress && { joinAddress }),
      state: state ?? 'exited',
      exitCode: state === undefined ? await this.#exitCodeOf(record.name) : undefined,
      admin: adminOf(record),
      handle: String(record.process?.pid ?? ''),
      connected: true,
    };
  }

  async #record(name: string): Promise<ProcessRecord> {
    const records = await this.#records.list();
    const record = records.find((each) => nameOf(each) === name || each.name === name);
    if (record === undefined) findNode(await this.list(), name);
    return record as ProcessRecord;
  }

  async #signal(name: string, signal: NodeJS.Signals): Promise<ProcessRecord> {
    const record = await this.#record(name);
    if (record.process !== undefined) await signalProcess(record.process, signal);
    return record;
  }

  async kill(node: string): Promise<void> {
    await waitForExit(await this.#signal(node, 'SIGKILL'), stopTimeoutMs);
  }

  async stop(node: string): Promise<void> {
    const record = await this.#signal(node, 'SIGTERM');
    if (!(await waitForExit(record, stopTimeoutMs))) await this.kill(node);
  }

  /** Stops a node without its drain, since its data is about to be deleted. A second signal has that meaning. */
  async #end(node: string): Promise<void> {
    const record = await this.#signal(node, 'SIGTERM');
    // The kernel could merge two equal signals.
    await this.#signal(node, 'SIGINT');
    if (!(await waitForExit(record, stopTimeoutMs))) await this.kill(node);
  }

  async start(node: string): Promise<void> {
    const record = await this.#record(node);
    if (record.process !== undefined && (await stateOfProcess(record.process)) !== undefined) return;
    await checkPorts(record.adminPort - record.number + 1, [record.number], true);
    const { joinAddress } = await this.#options.home.hostSettings();
    if (joinAddress === undefined) await checkOwnPeerPort(record.peerPort, nameOf(record));
    else await checkPeerPorts(joinAddress, [record.number]);
    await this.#spawn(record);
  }

  async putDataFile(node: string, name: string, text: string): Promise<void> {
    const directory = this.#records.directoryOf((await this.#record(node)).name);
    await writeFile(join(directory, 'data', name), text, { mode: 0o600, flush: true });
  }

  async pause(node: string): Promise<void> {
    await this.#signal(node, 'SIGSTOP');
  }

  async unpause(node: string): Promise<void> {
    await this.#signal(node, 'SIGCONT');
  }

  async logs(node: string, linesMax = 200): Promise<string> {
    const { name } = await this.#record(node);
    const text = await endOf(join(this.#records.directoryOf(name), 'node.log'));
    const lines = text.trimEnd().split('\n');
    return `${lines.slice(-linesMax).join('\n')}\n`;
  }

  stopAll(): Promise<string[]> {
    return this.#endEach((node) => this.stop(node));
  }

  async #endEach(end: (node: string) => Promise<void>): Promise<string[]> {
    const alive = (await this.list()).filter((node) => node.state !== 'exited');
    // All at the same time, since those that are left would replace the others.
    await Promise.all(alive.map(({ name, state }) => (state === 'paused' ? this.kill(name) : end(name))));
    return alive.map(({ name }) => name);
  }

  async down(): Promise<string[]> {
    const records = await this.#records.list();
    await this.#endEach((node) => this.#end(node));
    await this.#options.home.forget();
    return records.map(
      (record) => `process of ${nameOf(record)}${record.process ? ` (pid ${record.process.pid})` : ''} and its data`,
    );
  }
}

/** Whether a file was written after a moment, or is gone. The time of a change cannot be set back by an installer. */
async function isChangedSince(file: string, atMs: number): Promise<boolean> {
  return ((await stat(file).catch(() => undefined))?.ctimeMs ?? Number.POSITIVE_INFINITY) > atMs;
}

async function waitForExit({ process }: ProcessRecord, timeoutMs: number): Promise<boolean> {
  const deadline = performance.now() + timeoutMs;
  while (process !== undefined && (await stateOfProcess(process)) !== undefined) {
    if (performance.now() > deadline) return false;
    await delay(exitPollMs);
  }
  return true;
}

/** Returns the last complete lines of a log; empty when there is no log. */
async function endOf(path: string): Promise<string> {
  await using log = await open(path).catch(() => undefined);
  if (log === undefined) return '';
  const { size } = await log.stat();
  const from = Math.max(0, size - logTailBytesMax);
  const { buffer, bytesRead } = await log.read(Buffer.alloc(size - from), 0, size - from, from);
  const text = buffer.toString('utf8', 0, bytesRead);
  return from === 0 ? text : text.slice(text.indexOf('\n') + 1);
}

/** Whether the node in a directory has ended because it was removed, and its data directory was not emptied since. */
async function wasRemoved(directory: string): Promise<boolean> {
  const log = await endOf(join(directory, 'node.log'));
  const endedAt = log.lastIndexOf(`"code":${exitCodeRemoved},`);
  return endedAt > log.lastIndexOf('"msg":"started"') && existsSync(join(directory, 'data', 'identity.key'));
}

/** Whether the last start of a node failed because of its settings. */
async function wasRefused(log: string): Promise<boolean> {
  const lines = (await endOf(log)).trimEnd().split('\n');
  const last = lines.findLast((line) => line.startsWith('{')) ?? '';
  return last.includes(`"code":${exitCodeSettings},`);
}

function secretsLost(name: string, directory: string): FleetError {
  return new FleetError(
    `The secrets of cluster "${name}" are no longer in ${directory}, so its nodes cannot be started. Nothing was changed. ` +
      `Restore them, or remove the cluster and its data with "conclave down --volumes --name ${name}".`,
  );
}
