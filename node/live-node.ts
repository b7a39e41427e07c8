import { randomInt, randomUUID } from 'node:crypto';
import { resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Logger } from 'pino';
import { type Environment, extraStopMs, stopSettingsOf } from './config/environment.ts';
import { tokens } from './features/tokens/module.ts';
import type { Confinement } from './host/confinement/confinement.ts';
import type { configureFeatures, HostParts } from './host/features.ts';
import { diskMetrics } from './host/host-metrics.ts';
import type { ReportEvent } from './host/host-part.ts';
import { warnOfRefusedKey } from './host/keys/key-store.ts';
import { exitCodes, type Lifecycle, type Stoppable } from './host/lifecycle.ts';
import { LiveHost } from './host/live-host.ts';
import { DiskProbe, LoadProbe, MemoryReturn } from './host/load-probe.ts';
import type { WaitLog } from './host/log-lines.ts';
import { everySecond } from './host/network/every-second.ts';
import { namesAt } from './host/network/host-names.ts';
import { lastMessagesMs } from './host/network/last-message.ts';
import { removeRunningNote, writeRunningNote } from './host/network/running-note.ts';
import { announceUnstarted, type HostSetup, profileOf, type Resources } from './host/resources.ts';
import { NodeRunners, type RunnersInit } from './host/runners.ts';
import { noteRefusal, noteRefusedKey, removeRefusals } from './host/store/quarantine.ts';
import { reportJson } from './http/json/report-json.ts';
import { answerLastRequests } from './http/last-requests.ts';
import { ApiListener } from './http/listener.ts';
import type { ServerInit } from './http/server.ts';
import type { Report } from './kernel/interface/effect.ts';
import { defaultSettings } from './kernel/model/settings.ts';
import { modules } from './modules.ts';
import { type Instant, Node, type NodeInit } from './node.ts';
import type { Loader } from './start/loader.ts';

const starvedMs = 50;
const admissionPollMs = 200;
/** By this time after its admission, a node has run most of the code that the next one needs to start and to join. */
const compiledAfterMs = 500;

/** What the process gives its node. */
export interface Program {
  log: Logger;
  lifecycle: Lifecycle;
  waitLog: WaitLog;
  loader: Loader;
  /** For tests that run several nodes in one process, on a clock of their own. */
  standIns?: {
    runners: RunnersInit['standIns'];
    node(init: NodeInit): Node;
    server(init: ServerInit): ServerInit;
  };
}

/** Wires the core, the features, the event loop and the API of one node. */
export class LiveNode implements Stoppable {
  readonly extraStopMs: number;
  readonly #program: Program;
  readonly #setup: HostSetup;
  readonly #environment: Environment;
  readonly #resources: Resources;
  readonly #admission = Promise.withResolvers<void>();
  readonly #disk: DiskProbe;
  #features!: HostParts;
  #runners!: NodeRunners;
  #host!: LiveHost;
  #api!: ApiListener;

  constructor(program: Program, setup: HostSetup, resources: Resources) {
    this.#program = program;
    this.#setup = setup;
    this.#environment = setup.environment;
    this.#resources = resources;
    this.#disk = new DiskProbe(setup.environment.dataDirectory, setup.environment.diskReserveMb);
    this.extraStopMs = extraStopMs(setup.environment.stopTimeoutS);
  }

  /** The parts that `assemble` has created. */
  get parts() {
    return { host: this.#host, api: this.#api, features: this.#features.all };
  }

  /** Creates all parts. Nothing listens or runs yet. */
  async assemble(startFeatures: Awaited<ReturnType<typeof configureFeatures>>): Promise<void> {
    const { log, lifecycle, loader } = this.#program;
    const environment = this.#environment;
    const resources = this.#resources;
    const { keys, sponsor, rejoin } = resources;
    const kernel = { ...this.#setup, resources, log, reportEvent: this.#reportEvent };
    const features = await startFeatures({
      ...kernel,
      host: () => this.#host,
      routes: () => this.#api.routes(),
      eventJson: reportJson,
      importModule: loader.importModule,
    });
    this.#features = features;
    this.#runners = new NodeRunners({
      ...kernel,
      features,
      admitted: this.#admission.promise,
      standIns: this.#program.standIns?.runners,
    });
    const host = this.#createHost();
    this.#host = host;
    warnOfRefusedKey(keys, environment, () => this.#readiness().ready, log);
    sponsor.open({ host, names: namesAt(environment.dnsServers), keys, log });
    lifecycle.announce = async (code, reason) => {
      if (host.node === undefined) return announceUnstarted(environment, code, reason);
      host.announceEnd(code, reason);
      await delay(lastMessagesMs);
    };
    if (rejoin !== undefined)
      this.#reportEvent('storeDamaged', rejoin.text, { reason: rejoin.reason, aside: rejoin.aside });
    this.#api = await this.#createApi();
  }

  async start(): Promise<void> {
    const { log, lifecycle } = this.#program;
    const { adminHost, adminPort, name, dataDirectory } = this.#environment;
    const { transport, confinement } = this.#resources;
    const parts = this.#features.all;
    for (const part of parts) part.attach?.(this.#api.server);
    await this.#api.listen(adminHost, adminPort);
    for (const part of parts) await part.listen?.();
    await this.#host.start();
    lifecycle.isStarted = true;
    for (const part of parts) part.onStarted?.();
    // Only a process that is started on a copy of this data directory reads the note.
    const note = { node: transport.self, name, directory: resolve(dataDirectory), addresses: transport.addresses() };
    await writeRunningNote(note).catch((error: Error) =>
      log.warn({ reason: error.message }, 'no note of where it runs'),
    );
    logConfinement(confinement, log);
    log.info({ id: transport.self, name, addresses: transport.addresses() }, 'started');
    this.#watchLoad();
    const polling = setInterval(() => {
      if (this.#host.node?.readiness().ready !== true) return;
      clearInterval(polling);
      this.#onAdmitted();
    }, admissionPollMs);
  }

  /** A node that is drained already leaves at once, so it first answers the requests that it has passed on to others. */
  leave(): void {
    const host = this.#host;
    const stop = (): void => host.dispatch({ type: 'stop' });
    if (host.node?.isDrained() !== true || !this.#api.server.listening) return stop();
    void answerLastRequests(this.#api.server, () => host.openRequestCount).then(stop);
  }

  announceEnd(code: number, reason: string): void {
    this.#host.announceEnd(code, reason);
  }

  close(code: number, reason: string): Promise<unknown> {
    const { dataDirectory } = this.#environment;
    const hostStopped = this.#host.stop();
    const apiClosed = Promise.allSettled([this.#api.close()]);
    return Promise.allSettled([
      hostStopped,
      apiClosed,
      removeRunningNote(dataDirectory),
      code === exitCodes.damaged && noteRefusal(dataDirectory, reason),
      ...this.#features.all.map((part) => part.stop?.(apiClosed)),
    ]);
  }

  stopAgents(): Promise<void> {
    return this.#runners.stopAll();
  }

  #createHost(): LiveHost {
    const { log, lifecycle } = this.#program;
    const { transport, store, rows, keys } = this.#resources;
    return new LiveHost({
      transport,
      store,
      rows,
      keys,
      ...this.#features.merged('loop'),
      moduleEffects: this.#features.merged('effects'),
      createRunner: (onReport, printed) => this.#runners.create(onReport, printed),
      createNode: (at) => this.#createNode(at),
      onReport: (report) => this.#onReport(report),
      onExit: lifecycle.shutDown,
      onStoreFailure: lifecycle.fail,
      log: (level, text, details) => log[level](details ?? {}, text),
    });
  }

  #createNode(at: Instant): Node {
    const environment = this.#environment;
    const features = this.#features;
    const { transport, store, rows, keys, proofs, records, rejoin, builtinTypes } = this.#resources;
    const init: NodeInit = {
      modules,
      id: transport.self,
      start: randomUUID(),
      builtinTypes,
      profile: { ...features.merged('profile'), ...profileOf(environment, this.#resources, features.capabilities) },
      records,
      rows,
      batch: store.batch,
      join: environment.join,
      // A node that lost its store does not remember its promises to a cluster, so it must not found a second one.
      expect: rejoin === undefined ? environment.expect : 0,
      growsTo: environment.growsTo,
      random: () => randomInt(2 ** 47) / 2 ** 47,
      keys: { ...keys.forNode, proofs },
      at,
      settings: {
        votersMax: environment.voters,
        leaseReads: environment.leaseReads,
        timeoutProfile: environment.timeoutProfile,
        machineCores: environment.machineCores,
        ...stopSettingsOf(environment.stopTimeoutS),
        ...features.merged('settings'),
      },
    };
    const node = this.#program.standIns?.node(init) ?? new Node(init);
    // The resources live as long as the process, and would keep every record that was on the disk at the start.
    records.clear();
    return node;
  }

  /** A node that starts among many loads its routes with the first request for one. */
  async #createApi(): Promise<ApiListener> {
    const { log, lifecycle } = this.#program;
    const { name, corsOrigins, growsTo, join: addresses } = this.#environment;
    const { transport, keys, builtinTypes, certificate } = this.#resources;
    const host = this.#host;
    const own: ServerInit = {
      ...this.#features.services,
      ask: this.#features.aroundAsk((...request) => host.askForClient(...request)),
      nodeName: name,
      self: transport.self,
      isRevoked: (id) => host.node?.state.of(tokens).isRevoked(id) ?? true,
      ready: () => this.#readiness(),
      isStopping: () => lifecycle.isStopping,
      metrics: () => [
        ...host.metrics(this.#runners.workersUse ?? { cpuMs: 0, residentBytes: 0 }),
        ...diskMetrics(this.#disk.latest),
        ...this.#features.all.flatMap((part) => part.metrics?.() ?? []),
      ],
      leader: () => host.node?.leader(),
      logVersion: () => host.node?.logVersion(),
      credentials: certificate && (() => certificate.current()),
      keys,
      corsOrigins,
      builtinTypes,
      pageDirectory: this.#setup.bundleUrl('./web/'),
      log: (text, details) => log.info(details, text),
    };
    const init = this.#program.standIns?.server(own) ?? own;
    const listener = new ApiListener({
      ...init,
      load: async (server) => (await import('./http/server.ts')).createServer(init, server),
      onFailure: lifecycle.fail,
    });
    if (Math.max(addresses.length, growsTo) <= defaultSettings.fullMeshMax) await listener.routes();
    return listener;
  }

  /** Whether the node serves users; the reason says why not, and mentions other protocol versions and a lost store. */
  #readiness(): { ready: boolean; reason: string } {
    const { ready, reason } = this.#host.node?.readiness() ?? { ready: false, reason: 'it is starting' };
    if (ready) return { ready, reason };
    const { rejoin } = this.#resources;
    return {
      ready,
      reason: `${reason}${this.#host.protocolMismatch()}${rejoin === undefined ? '' : `. ${rejoin.text}`}`,
    };
  }

  readonly #reportEvent: ReportEvent = (kind, what, details) => {
    // All nodes receive the event, so its text names this node.
    const report = { index: 0, atMs: Date.now(), kind, text: `${this.#environment.name}: ${what}`, details };
    this.#onReport(report);
    this.#host.dispatch({ type: 'seen', report });
  };

  #onReport(report: Report): void {
    const { lifecycle } = this.#program;
    const { adminPort, adminHost, dataDirectory } = this.#environment;
    for (const part of this.#features.all) part.onReport?.(report);
    if (report.kind === 'stopUndone') {
      lifecycle.undoStop();
      if (!this.#api.server.listening) this.#api.server.listen(adminPort, adminHost);
    }
    if (report.kind === 'joinDenied') noteRefusedKey(dataDirectory).catch(lifecycle.fail);
  }

  #onAdmitted(): void {
    const { lifecycle, loader } = this.#program;
    this.#admission.resolve();
    for (const part of this.#features.all) part.onAdmitted?.();
    setTimeout(loader.keepCompiledCode, compiledAfterMs).unref();
    const returned = (): void => this.#reportEvent('rejoined', 'it is a member again, as a new node', {});
    const rejoined = this.#resources.rejoin?.done().then(returned);
    Promise.all([removeRefusals(this.#environment.dataDirectory), rejoined]).catch(lifecycle.fail);
  }

  /** Measures each second what the node uses, for the node itself and for V8. The same timer serves the features. */
  #watchLoad(): void {
    const { waitLog } = this.#program;
    const host = this.#host;
    const probe = new LoadProbe();
    const memory = new MemoryReturn();
    void this.#disk.measure();
    everySecond(() => {
      host.followTimeoutScale();
      const loopDelayMs = host.takeDelayMs();
      const { workersUse, isEngineDown } = this.#runners;
      const sample = { ...probe.sample(workersUse), loopDelayMs, engineDown: isEngineDown, disk: this.#disk.latest };
      host.dispatch({ type: 'load', sample });
      void this.#disk.measure();
      // A node that is starved of processor time also shows little use of it, but must not count as idle.
      memory.sample(loopDelayMs > starvedMs ? 1 : probe.ownCpu);
      for (const part of this.#features.all) part.everySecond?.();
      const waitsFor = host.node?.waitsFor();
      waitLog.look(performance.now(), waitsFor && waitsFor + host.protocolMismatch());
    });
  }
}

function logConfinement({ mechanism: { name, gaps } }: Confinement, log: Logger): void {
  if (gaps.length === 0) log.info({ confinement: name }, `agents and flows are confined by ${name}`);
  else
    log.warn(
      { confinement: name, gaps },
      `the confinement "${name}" leaves open: ${gaps.join(', ')}. See "conclave status"`,
    );
}
