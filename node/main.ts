import { randomInt, randomUUID } from 'node:crypto';
import { access, constants, readdir, readFile } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type Logger, pino } from 'pino';
import { imageCapability, interpreterCapability } from './agents/model/agent-type.ts';
import { nodeCodeOf } from './agents/model/node-code.ts';
import { readAgentVariables } from './config/agent-variables.ts';
import { sharedPaths } from './config/confinement-settings.ts';
import { type Environment, readEnvironment } from './config/environment.ts';
import { EnvironmentError } from './config/environment-error.ts';
import { readInvitation } from './config/invitation-settings.ts';
import { readKeyFiles } from './config/key-settings.ts';
import { extraStopMs, stopSettingsOf } from './config/stop-settings.ts';
import { loadStrategies } from './config/strategy-modules.ts';
import { BackupsOnDemand } from './features/backup/host/on-demand.ts';
import { performWithBlobs } from './features/blobs/host/blob-requests.ts';
import { BlobRunner } from './features/blobs/host/blob-runner.ts';
import { createBlobs } from './features/blobs/host/blobs.ts';
import { CodeFiles } from './features/blobs/host/code-files.ts';
import { createShard } from './features/blobs/host/live-shard.ts';
import type { BlobStore } from './features/blobs/protocol.ts';
import { FlowsOnDemand } from './features/flows/host/flows-on-demand.ts';
import { GatewayOnDemand } from './features/gateway/host.ts';
import { gatewayBypassIn } from './features/gateway/settings.ts';
import type { startTracing, Tracing } from './features/observability/host/tracing.ts';
import { placesOf } from './features/registrants/discovery.ts';
import { Discovery } from './features/registrants/host/discovery/discovery.ts';
import { RegistrantCalls } from './features/registrants/host/registrant-calls.ts';
import { createRemoteRunner } from './features/registrants/host/remote-runner.ts';
import { tokens } from './features/tokens/module.ts';
import { openCertificate } from './host/api-certificate.ts';
import { Confinement } from './host/confinement/confinement.ts';
import { unconfined } from './host/confinement/mechanisms.ts';
import { createContainerRunner } from './host/containers/container-runner.ts';
import { claimDataDirectory, DataDirectoryDamaged, DataDirectoryError } from './host/data-directory.ts';
import { logReport } from './host/event-log.ts';
import { holdAfterFailure } from './host/failure-hold.ts';
import { createHostParts } from './host/features.ts';
import { joinByInvitation } from './host/join/invited-start.ts';
import { JoinRefused } from './host/join/refusal.ts';
import { Sponsor } from './host/join/sponsor.ts';
import { KeyStore } from './host/keys/key-store.ts';
import { proofsOf, readJoinKey } from './host/keys/proofs.ts';
import { warnOfRefusedKey } from './host/keys/refusal-log.ts';
import { KeyRingDamaged } from './host/keys/ring-file.ts';
import { LiveHost } from './host/live-host.ts';
import { LoadProbe } from './host/load-probe.ts';
import { LogLines } from './host/log-lines.ts';
import { MemoryReturn } from './host/memory-return.ts';
import { checkNoOriginalRuns, OriginalRuns } from './host/network/copied-directory.ts';
import { namesAt } from './host/network/dns-servers.ts';
import { everySecond } from './host/network/every-second.ts';
import { IdentityDamaged, identityFileName, loadIdentity } from './host/network/identity.ts';
import { attemptText } from './host/network/join-attempt.ts';
import { originOf, readNetworkKey } from './host/network/key-files.ts';
import { announceWithoutNode, lastMessagesMs } from './host/network/last-message.ts';
import { isLoopback } from './host/network/member-addresses.ts';
import { removeRunningNote, writeRunningNote } from './host/network/running-note.ts';
import { createTransport, ListenFailed } from './host/network/transport.ts';
import { NodeCodeRunner } from './host/node-code-runner.ts';
import { createProcessRunner } from './host/processes/process-runner.ts';
import { ownProgram } from './host/program.ts';
import type { OnReport, Runner, Transport } from './host/runner/ports.ts';
import { isFirstToGo, ProcessTable } from './host/runner/process-table.ts';
import { Scratch } from './host/runner/scratch.ts';
import { thrownText } from './host/runner/thrown-text.ts';
import { createRunnerByKind } from './host/runner-by-kind.ts';
import { noteRefusal, noteRefusedKey, openDisk, type Rejoin, removeRefusals } from './host/store/quarantine.ts';
import { isDiskFull, StoreBusy, StoreDamaged, StoreFull, storeExitCode } from './host/store/store-errors.ts';
import { WaitLog } from './host/wait-log.ts';
import type { WorkerProcessUse } from './host/worker-process/client.ts';
import { TypeProcesses } from './host/worker-process/type-processes.ts';
import { reportJson } from './http/json/report-json.ts';
import { answerLastRequests } from './http/last-requests.ts';
import { ApiListener } from './http/listener.ts';
import { checkPublicKeys } from './http/public-keys.ts';
import type { makeSelfSigned } from './http/self-signed.ts';
import type { ServerInit } from './http/server.ts';
import { ReportLog } from './http/streams/report-log.ts';
import type { Operation } from './kernel/interface/operation.ts';
import type { EventCode } from './kernel/model/event-codes.ts';
import { defaultSettings, type Settings } from './kernel/model/settings.ts';
import { ClusterState } from './kernel/state/cluster-state.ts';
import type { Profile } from './kernel/wire/message.ts';
import { modules } from './modules.ts';
import { Node } from './node.ts';
import type { Loader } from './start/loader.ts';

/** A parameter of the function that the build puts around this program. */
declare const loader: Loader;

const starvedMs = 50;
const admissionPollMs = 200;
/** By this time after its admission, a node has run most of the code that the next one needs to start and to join. */
const compiledAfterMs = 500;
/** Time for the drain after a stop request. A container is killed after 10 s, so the node ends a little earlier. */
const leaveWithinMs = 8_300;
const endWithinMs = 900;
/** Time for stopping agents, which may end last: the engine may need long to remove a container. */
const agentsEndWithinMs = 4_000;
const goneWithinMs = 9_800;

/**
 * Exit codes, after sysexits.h: 64 settings, 65 damaged data, 69 port in use, 70 internal error, 73 and 74 disk, 77
 * invitation refused, 78 wrong cluster.
 */
const exitCodes = {
  settings: 64,
  damaged: 65,
  portTaken: 69,
  internal: 70,
  runsAlready: 73,
  refused: 77,
  wrongCluster: 78,
};

/** Tells the other nodes why this node ends; resolves when they should have received it. */
let announceEnd: ((code: number, reason: string) => Promise<void>) | undefined;
/** Timer that ends a node whose shutdown takes too long. */
let lastMoment: NodeJS.Timeout | undefined;
/** Time on the monotonic clock by which a node that was asked to stop has to be gone. */
let goneByMs: number | undefined;
let isStarted = false;
/** Exit code of a node that is ending. The first cause decides it. */
let endCode: number | undefined;
let runner: Runner | undefined;
let registrantCalls: RegistrantCalls;
let features: ReturnType<typeof createHostParts>;
let discovery: Discovery | undefined;
let api: ApiListener;
let tracing: Tracing | undefined;
let backups: BackupsOnDemand;
let blobs: BlobStore;
let codeFiles: CodeFiles;
let flows: FlowsOnDemand;
let gateway: GatewayOnDemand;
/** Last reported resource usage of the processes that run the `worker` agents. */
let agentsUse: WorkerProcessUse | undefined;
/** Whether the container engine has not answered for a while. */
let isEngineDown = false;

type Exit = (code: number, reason: string) => void;
/** Reports an event of this node, which the other nodes receive as well. */
type ReportEvent = (kind: EventCode, what: string, details: Record<string, unknown>) => void;

async function readTypes(directory: string | undefined): Promise<Map<string, string>> {
  const types = new Map<string, string>();
  if (directory === undefined) return types;
  for (const file of await readdir(directory)) {
    if (file.endsWith('.mjs')) types.set(basename(file, '.mjs'), await readFile(join(directory, file), 'utf8'));
  }
  return types;
}

/** Checks that all interpreters can be run. Throws `EnvironmentError`. */
async function checkInterpreters(interpreters: ReadonlyMap<string, string>): Promise<void> {
  for (const [name, path] of interpreters) {
    try {
      await access(path, constants.X_OK);
    } catch (error) {
      const problem =
        `names a program for "${name}" that cannot be run where this node runs (${(error as Error).message}). In a ` +
        'container the image has to have it: "conclave up --base <image>"';
      // The only interpreter that certainly exists here.
      throw new EnvironmentError('CONCLAVE_INTERPRETERS', problem, `node=${process.execPath}`);
    }
  }
}

/** Redeems the node's invitation, if it has one that it has not used yet. Returns the addresses of members. */
async function redeemInvitation(environment: Environment, log: Logger): Promise<string[]> {
  const { invitation } = environment;
  if (invitation === undefined) return [];
  return joinByInvitation({
    ...environment,
    files: invitation.files,
    lookup: namesAt(environment.dnsServers).lookup,
    readInvitation: (isNeeded) => readInvitation(invitation.file, isNeeded),
    log: (level, text) => log[level]({ step: 'join' }, text),
  });
}
/** Loads the bundle with the library for certificates, which a node needs only to make one. */
const loadAndMakeSelfSigned: typeof makeSelfSigned = async (...request) => {
  const bundle: { makeSelfSigned: typeof makeSelfSigned } = await loader.importModule('./self-signed.mjs');
  return bundle.makeSelfSigned(...request);
};

function createConfinement({ confinement, interpreters }: Environment, agentVariables: Record<string, string>) {
  return new Confinement({
    launcher: fileURLToPath(new URL('./launcher.mjs', import.meta.url)),
    interpreters: [...interpreters.values()],
    shared: sharedPaths(confinement, agentVariables),
    hidden: confinement.hidden,
    grants: confinement.grants,
    mechanism: confinement.isUnconfined ? unconfined : undefined,
  });
}

/** Opens what a node needs before it is created: its keys, identity, disk and network. */
async function openParts(environment: Environment) {
  const { dataDirectory, onDamage, join: joinAddresses } = environment;
  const { joinKey, ...keyFiles } = await readKeyFiles(environment, {
    networkKey: readNetworkKey,
    publicKeys: checkPublicKeys,
    joinKey: readJoinKey,
    isLoopback,
  });
  const builtinTypes = await readTypes(environment.typesDirectory);
  const agentVariables = await readAgentVariables(environment.agentVariablesFile);
  const bypass = gatewayBypassIn(agentVariables);
  if (bypass !== undefined) throw new EnvironmentError('CONCLAVE_AGENT_ENV_FILE', bypass.problem, bypass);
  const confinement = createConfinement(environment, agentVariables);
  for (const part of features.parts) await part.open?.();
  if (environment.strategiesDirectory !== undefined)
    await loadStrategies(environment.strategiesDirectory, loader.importModule);
  await claimDataDirectory(dataDirectory, originOf(keyFiles.networkKey), originOf(undefined));
  const keys = await KeyStore.open(dataDirectory, keyFiles);
  const certificate = await openCertificate(environment, loadAndMakeSelfSigned, log);
  const rejoins = onDamage === 'rejoin';
  const invitedIn = environment.invitation?.files.directory;
  const { identity, hostKey, store, rejoin } = await openDisk({
    dataDirectory,
    rejoins,
    canJoin: joinAddresses.length > 0,
    invitedIn,
  });
  const { listen, announce, name } = environment;
  const names = namesAt(environment.dnsServers);
  await checkNoOriginalRuns({ name, dataDirectory, listen, announce, networkKey: keys.guard, lookup: names.lookup });
  const records = await store.load();
  const sponsor = new Sponsor();
  const transport = await createTransport({
    identity,
    listen,
    announce,
    networkKey: keys.guard,
    onJoin: sponsor.serve,
    names,
    onJoinAttempt: (attempt) => waitLog.onJoinAttempt(attempt.address, attemptText(attempt)),
  });
  return {
    sponsor,
    identity,
    store,
    records,
    rejoin,
    transport,
    /** Resolved when the cluster has admitted this start of the node. */
    admission: Promise.withResolvers<void>(),
    certificate,
    keys,
    proofs: await proofsOf(transport.self, hostKey, joinKey),
    builtinTypes,
    agentVariables,
    confinement,
  };
}

type Parts = Awaited<ReturnType<typeof openParts>>;

/** Loads the bundle with the SDK of OpenTelemetry, if the node has the address of a collector. */
async function loadTracing(environment: Environment, id: string, log: Logger): Promise<Tracing | undefined> {
  const { tracingVariables: variables, name, site } = environment;
  if (variables === undefined) return undefined;
  const bundle: { startTracing: typeof startTracing } = await loader.importModule('./tracing.mjs');
  return bundle.startTracing({
    variables,
    environment: process.env,
    node: { id, name, site },
    mask: (text) => gateway.mask(text),
    log: (level, text) => log[level](text),
  });
}

interface RunnerHooks {
  onReport: OnReport;
  printed(agent: string, line: string): void;
  ask: LiveHost['ask'];
}

function createRunner(
  environment: Environment,
  parts: Parts,
  { onReport, printed, ask }: RunnerHooks,
  logger: Logger,
  reportEvent: ReportEvent,
): Runner {
  const { dataDirectory, interpreters, containers } = environment;
  const { transport, admission, confinement, agentVariables: variables } = parts;
  const log = (agent: string | undefined, text: string): void => {
    const line = gateway.mask(text);
    logger.info({ agent }, line);
    if (agent !== undefined) printed(agent, line);
  };
  const trouble = (reason: string): void =>
    logger.warn({ reason }, 'containers of agents that are not needed cannot be removed: tried again later');
  const warned = (warning: string): void => logger.warn({ warning }, `the container engine warns: ${warning}`);
  const left = (reason: string): void =>
    logger.warn({ reason }, 'files that agents left cannot be removed: tried again at the next start');
  return createRunnerByKind(onReport, (onReport) => ({
    workers: new TypeProcesses({
      program: new URL('./agents-program.mjs', import.meta.url),
      workerUrl: new URL('./worker.mjs', import.meta.url),
      confinement,
      environment: process.env,
      variables,
      onReport,
      log,
      table: new ProcessTable(join(dataDirectory, 'processes', 'threads'), isFirstToGo),
      scratch: new Scratch({ directory: join(dataDirectory, 'processes', 'files'), trouble: left }),
      trouble: (reason, lines) => logger.warn({ lines: lines.map(gateway.mask) }, gateway.mask(reason)),
      used: (use) => {
        agentsUse = use;
      },
    }),
    processes: createProcessRunner({
      directory: join(dataDirectory, 'processes'),
      interpreters,
      confinement,
      variables,
      onReport,
      log,
      trouble: left,
    }),
    nodeCode: new NodeCodeRunner(onReport, async (instance) =>
      nodeCodeOf(instance.source) === 'blobs'
        ? createShard(instance.agent, ask)
        : flows.createAgent(instance, (line) => log(instance.agent, line)),
    ),
    remote: createRemoteRunner({
      client: registrantCalls.client,
      onReport,
      dialects: Object.assign({}, ...features.parts.map((part) => part.dialects?.(registrantCalls.client))),
    }),
    containers:
      containers &&
      createContainerRunner({
        directory: join(dataDirectory, 'containers'),
        node: transport.self,
        admitted: admission.promise,
        ...containers,
        onReport,
        log,
        trouble,
        warned,
        engineChanged: (reason) => reportEngine(reason, reportEvent),
      }),
  }));
}

/** Reports that the container engine is down, or answers again. */
function reportEngine(reason: string | undefined, reportEvent: ReportEvent): void {
  isEngineDown = reason !== undefined;
  if (reason === undefined) return reportEvent('engineFound', 'its container engine answers again', {});
  const next = 'Start or restart it, or give this node access to it';
  reportEvent('engineLost', `${reason}. ${next}. Until then agents in containers wait, or run on other nodes`, {
    reason,
  });
}

function capabilitiesOf(environment: Environment): string[] {
  const { interpreters, containers } = environment;
  const programs = [...interpreters.keys()].map(interpreterCapability);
  const images = (containers?.images ?? []).map(imageCapability);
  const places = environment.discovery ? placesOf(environment.discovery).map((place) => `discovery:${place}`) : [];
  return [...environment.capabilities, ...programs, ...images, ...places];
}

function profileOf(environment: Environment, { transport, certificate, confinement }: Parts): Profile {
  const { name, announce, site, machine, adminUrl: admin, agentsMax, offer, siteLinks } = environment;
  const reachable = announce.length > 0 ? announce : transport.addresses();
  return {
    name,
    addresses: reachable.slice(0, 8),
    site,
    machine,
    capabilities: capabilitiesOf(environment),
    admin,
    agentsMax,
    offer,
    program: ownProgram(),
    confinement: { mechanism: confinement.mechanism.name, gaps: confinement.mechanism.gaps },
    ...(environment.isPlainExposed && { plainApi: true }),
    ...(certificate && { apiFingerprint: certificate.fingerprint }),
    ...(siteLinks.announce.length > 0 && { sitePort: { addresses: siteLinks.announce } }),
  };
}

const settingsOf = (environment: Environment): Partial<Settings> => ({
  votersMax: environment.voters,
  leaseReads: environment.leaseReads,
  timeoutProfile: environment.timeoutProfile,
  machineCores: environment.machineCores,
  ...stopSettingsOf(environment.stopTimeoutS),
  ...Object.assign({}, ...features.parts.map((part) => part.settings?.())),
});

function createHost(
  environment: Environment,
  parts: Parts,
  reports: ReportLog,
  log: Logger,
  { exit, reportEvent }: { exit: Exit; reportEvent: ReportEvent },
): LiveHost {
  const { transport, store, keys, records, rejoin } = parts;
  const { join: addresses, expect, growsTo } = environment;
  const host: LiveHost = new LiveHost({
    transport,
    store,
    keys,
    createRunner: (onReport, printed) => {
      const hooks = { printed, ask: (operation: Operation) => host.ask(operation) };
      const byKind = (onReport: OnReport) => createRunner(environment, parts, { ...hooks, onReport }, log, reportEvent);
      const create = (onReport: OnReport) => gateway.agents.around(byKind, onReport);
      const isOfHome = (agent: string): boolean => host.node?.isOfHome(agent) === true;
      runner = new BlobRunner({ onReport, create, blobs, files: codeFiles, isOfHome });
      return runner;
    },
    createNode: (at) => {
      const node = new Node({
        modules,
        id: transport.self,
        start: randomUUID(),
        builtinTypes: parts.builtinTypes,
        profile: profileOf(environment, parts),
        records,
        batch: store.batch,
        join: addresses,
        // A node that lost its store does not remember its promises to a cluster, so it must not found a second one.
        expect: rejoin === undefined ? expect : 0,
        growsTo,
        random: () => randomInt(2 ** 47) / 2 ** 47,
        keys: { ...keys.forNode, proofs: parts.proofs },
        at,
        settings: settingsOf(environment),
      });
      // `parts` lives as long as the process, and would keep every record that was on the disk at the start.
      records.clear();
      return node;
    },
    onReport: (report) => {
      reports.append(report);
      for (const part of features.parts) part.onReport?.(report);
      backups.look();
      if (report.kind === 'stopUndone') undoStop(environment);
      if (report.kind === 'joinDenied') noteRefusedKey(environment.dataDirectory).catch((error) => fail(error, log));
      logReport(report, log);
    },
    probeRegistrant: (registrant) => registrantCalls.probe(registrant),
    moduleEffects: features.effects,
    spans: tracing?.spans,
    onExit: exit,
    onStoreFailure: (error) => fail(error, log),
    log: (level, text, details) => log[level](details ?? {}, text),
  });
  warnOfRefusedKey(keys, environment, () => readinessOf(host, rejoin).ready, log);
  return host;
}

/** `host` is asked for only once the node runs: the runner, which is a part of the host, needs the client. */
function createRegistrantCalls(environment: Environment, { transport }: Parts, host: () => LiveHost): RegistrantCalls {
  return new RegistrantCalls({
    networks: environment.registrantNetworks,
    adminPort: environment.adminPort,
    listening: () => [...environment.listen, ...transport.addresses()],
    profiles: () => host().node?.profiles() ?? [],
    ask: (operation) => host().ask(operation),
    dispatch: (event) => host().dispatch(event),
  });
}

/** Listens on the port of the API, and on those of features. */
async function listen({ adminHost, adminPort }: Environment): Promise<void> {
  for (const part of features.parts) part.attach?.(api.server);
  await api.listen(adminHost, adminPort);
  for (const part of features.parts) await part.listen?.();
}

function createDiscovery({ discovery: settings }: Environment, host: LiveHost): Discovery | undefined {
  return (
    settings && new Discovery({ settings, client: registrantCalls.client, ask: (operation) => host.ask(operation) })
  );
}

function createBackups(environment: Environment, { keys }: Parts, host: LiveHost, log: Logger) {
  return new BackupsOnDemand({
    load: () => loader.importModule('./backup.mjs'),
    scheduleOfLeader: () => host.node?.backupsToTake(),
    ask: (operation) => host.ask(operation),
    keyFiles: () => keys.currentKeys(),
    release: ownProgram().version,
    secretsFile: environment.backupSecretsFile,
    variables: environment.outgoingVariables,
    warn: (text) => log.warn(text),
  });
}

function createGateway({ outgoingVariables }: Environment, parts: Parts, host: () => LiveHost, log: Logger) {
  return new GatewayOnDemand({
    load: () => loader.importModule('./gateway.mjs'),
    self: parts.transport.self,
    identity: parts.identity.raw,
    state: () => host().node?.state ?? new ClusterState(modules),
    ask: (operation) => host().ask(operation),
    beginModelCall: (...request) => flows.beginModelCall(...request),
    blobs,
    startModelSpan: tracing?.startModelSpan,
    fileVariables: parts.agentVariables,
    proxyVariables: outgoingVariables,
    warn: (text) => log.warn(text),
  });
}

function createFlows(
  { dataDirectory, interpreters }: Environment,
  parts: Parts,
  host: () => LiveHost,
  log: Logger,
  report: ReportEvent,
) {
  return new FlowsOnDemand({
    load: () => loader.importModule('./flows.mjs'),
    executorPrograms: {
      node: fileURLToPath(new URL('./executor.mjs', import.meta.url)),
      python3: fileURLToPath(new URL('./executor.py', import.meta.url)),
    },
    directory: join(dataDirectory, 'flows'),
    interpreters,
    confinement: parts.confinement,
    variables: parts.agentVariables,
    tracer: tracing?.runs,
    gatewayVariables: gateway.variablesOfFlows,
    variablesVersion: gateway.variablesVersion,
    mask: gateway.mask,
    blobs,
    host,
    report,
    warn: (text) => log.warn(text),
  });
}

/**
 * Leaves a note for a process that is started on a copy of this data directory. The node itself does not need the note.
 */
async function noteWhereItRuns({ name, dataDirectory }: Environment, transport: Transport, log: Logger): Promise<void> {
  const note = { node: transport.self, name, directory: resolve(dataDirectory), addresses: transport.addresses() };
  await writeRunningNote(note).catch((error: Error) => log.warn({ reason: error.message }, 'no note of where it runs'));
}

function logConfinement({ mechanism: { name, gaps } }: Confinement, log: Logger): void {
  if (gaps.length === 0) log.info({ confinement: name }, `agents and flows are confined by ${name}`);
  else
    log.warn(
      { confinement: name, gaps },
      `the confinement "${name}" leaves open: ${gaps.join(', ')}. See "conclave status"`,
    );
}

function warnOfEvenVoters({ voters }: Environment, log: Logger): void {
  if (voters % 2 !== 0) return;
  log.warn(
    { voters },
    `CONCLAVE_VOTERS is even: ${voters} voters bear no more losses than ${voters - 1}. Use an odd one.`,
  );
}

/** Measures each second what the node uses, for the node itself and for V8. The same timer serves the log of waits, and features. */
function watchLoad(host: LiveHost): void {
  const probe = new LoadProbe();
  const memory = new MemoryReturn();
  everySecond(() => {
    host.followPatience();
    const loopDelayMs = host.takeDelayMs();
    host.dispatch({ type: 'load', sample: { ...probe.sample(agentsUse), loopDelayMs, engineDown: isEngineDown } });
    // A node that is starved of processor time also shows little use of it, but must not count as idle.
    memory.sample(loopDelayMs > starvedMs ? 1 : probe.ownCpu);
    for (const part of features.parts) part.everySecond?.();
    flows.follow();
    gateway.follow(flows.isInUse);
    prefetchCode(host.node);
    const waitsFor = host.node?.waitsFor();
    waitLog.look(performance.now(), waitsFor && waitsFor + host.protocolMismatch());
  });
}

/** In a small cluster, any node may be the next host of any agent. */
function prefetchCode(node: Node | undefined): void {
  const inUse = node?.largeCodeInUse() ?? [];
  if (inUse.length > 0 && node?.readiness().ready && node.profiles().length <= 16) codeFiles.prefetch(inUse);
}

/** Calls back once the cluster has admitted this start of the node. */
function awaitAdmission(host: LiveHost, admitted: () => void): void {
  const waiting = setInterval(() => {
    if (host.node?.readiness().ready !== true) return;
    clearInterval(waiting);
    admitted();
  }, admissionPollMs);
}

/** Whether the node serves users; the reason says why not, and mentions other protocol versions and a lost store. */
function readinessOf(host: LiveHost, rejoin: Rejoin | undefined): { ready: boolean; reason: string } {
  const { ready, reason } = host.node?.readiness() ?? { ready: false, reason: 'it is starting' };
  if (ready) return { ready, reason };
  return { ready, reason: `${reason}${host.protocolMismatch()}${rejoin === undefined ? '' : `. ${rejoin.text}`}` };
}

/** What the HTTP API needs of the node. */
function servicesForApi(
  { name, corsOrigins }: Environment,
  { transport, rejoin, keys, builtinTypes, certificate }: Parts,
  host: LiveHost,
  reports: ReportLog,
  log: Logger,
): ServerInit {
  return {
    ask: (operation, ...more) =>
      operation.type === 'register'
        ? registrantCalls.register(operation, (checked) => host.askForClient(checked, ...more))
        : performWithBlobs(blobs, operation, (checked) => host.askForClient(checked, ...more)),
    nodeName: name,
    backups: backups.service,
    sealSecret: gateway.sealSecret,
    protocols: {
      a2a: () => loader.importModule('./a2a.mjs'),
      mcp: () => loader.importModule('./mcp.mjs'),
    },
    blobs,
    schedules: () => loader.importModule('./schedules.mjs'),
    discovery,
    ...features.services,
    callContainer: (url, call) => registrantCalls.client.request(url, call),
    startSpan: tracing?.startRequest,
    reports,
    isRevoked: (id) => host.node?.state.of(tokens).isRevoked(id) ?? true,
    ready: () => readinessOf(host, rejoin),
    isStopping: () => goneByMs !== undefined,
    metrics: () => [
      ...host.metrics(agentsUse ?? { cpuMs: 0, residentBytes: 0 }),
      ...features.parts.flatMap((part) => part.metrics?.() ?? []),
      ...registrantCalls.metrics(),
      ...flows.metrics(),
    ],
    leader: () => host.node?.leader(),
    logVersion: () => host.node?.logVersion(),
    self: transport.self,
    credentials: certificate && (() => certificate.current()),
    keys,
    corsOrigins,
    builtinTypes,
    pageDirectory: new URL('./web/', import.meta.url),
    log: (text, details) => log.info(details, text),
  };
}

/** Creates the HTTP server. A node that starts among many loads its routes with the first request for one. */
async function createApi({ join: addresses, growsTo }: Environment, init: ServerInit): Promise<ApiListener> {
  const listener = new ApiListener({
    ...init,
    load: async (server) => (await import('./http/server.ts')).createServer(init, server),
    onFailure: (error) => fail(error, log),
  });
  if (Math.max(addresses.length, growsTo) <= defaultSettings.fullMeshMax) await listener.routes();
  return listener;
}

/** A node that is drained already leaves at once, so it first answers the requests that it has passed on to others. */
function dispatchStop(host: LiveHost): void {
  const stop = (): void => host.dispatch({ type: 'stop' });
  if (host.node?.isDrained() !== true || !api.server.listening) return stop();
  void answerLastRequests(api.server, () => host.openRequestCount).then(stop);
}

function undoStop({ adminPort, adminHost }: Environment): void {
  clearTimeout(lastMoment);
  goneByMs = undefined;
  if (!api.server.listening) api.server.listen(adminPort, adminHost);
}

/** Closes what the node has open and ends the process, also if the closing takes too long. */
function shutDown({ dataDirectory }: Environment, host: LiveHost, code: number, reason: string): void {
  log[code === 0 ? 'info' : 'error']({ code, reason }, 'ending');
  const leftMs = goneByMs === undefined ? agentsEndWithinMs : goneByMs - performance.now();
  const agentsMs = Math.min(agentsEndWithinMs, leftMs - endWithinMs);
  setTimeout(() => {
    void Promise.race([runner?.stopAll(), delay(agentsMs)]).finally(() => process.exit(endCode));
  }, endWithinMs).unref();
  endCode ??= code;
  const over = [host.stop(), api.close().finally(tracing?.stop), removeRunningNote(dataDirectory)];
  if (code === exitCodes.damaged) over.push(noteRefusal(dataDirectory, reason));
  void Promise.allSettled([...features.parts.map((part) => part.stop?.()), ...over]).then(() => process.exit(endCode));
}

function eventReporter(environment: Environment, reports: ReportLog, host: () => LiveHost): ReportEvent {
  return (kind, what, details) => {
    // All nodes receive the event, so its text names this node.
    const text = `${environment.name}: ${what}`;
    const report = { index: 0, atMs: Date.now(), kind, text, details };
    reports.append(report);
    logReport(report, log);
    host().dispatch({ type: 'seen', report });
  };
}

async function run(environment: Environment, log: Logger): Promise<void> {
  let leave = (): void => {
    const code = endCode ?? 0;
    log.info({ code }, 'asked to stop before it had started: ending');
    process.exit(code);
  };
  // Set before any slow step, because the first process of a container has no default handlers for signals.
  for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => leave());
  const reports = new ReportLog();
  const reportEvent: ReportEvent = eventReporter(environment, reports, () => host);
  features = createHostParts({
    environment,
    reportEvent,
    eventJson: reportJson,
    routes: () => api.routes(),
    bundleUrl: (path) => new URL(path, import.meta.url),
    host: () => host,
    log,
    importModule: loader.importModule,
  });
  warnOfEvenVoters(environment, log);
  await checkInterpreters(environment.interpreters);
  environment.join.push(...(await redeemInvitation(environment, log)));
  announceEnd = (code, reason) => announceUnstarted(environment, code, reason);
  const parts = await openParts(environment);
  const { transport, rejoin } = parts;
  tracing = await loadTracing(environment, transport.self, log);
  const exit: Exit = (code, reason) => shutDown(environment, host, code, reason);
  registrantCalls = createRegistrantCalls(environment, parts, () => host);
  blobs = createBlobs({ ask: (operation) => host.ask(operation), directory: join(environment.dataDirectory, 'blobs') });
  gateway = createGateway(environment, parts, () => host, log);
  codeFiles = new CodeFiles(join(environment.dataDirectory, 'blobs', 'code'), blobs);
  flows = createFlows(environment, parts, () => host, log, reportEvent);
  const host: LiveHost = createHost(environment, parts, reports, log, { exit, reportEvent });
  parts.sponsor.open({ host, names: namesAt(environment.dnsServers), keys: parts.keys, log });
  discovery = createDiscovery(environment, host);
  backups = createBackups(environment, parts, host, log);
  announceEnd = async (code, reason) => {
    if (host.node === undefined) return announceUnstarted(environment, code, reason);
    host.announceEnd(code, reason);
    await delay(lastMessagesMs);
  };
  if (rejoin !== undefined) reportEvent('storeDamaged', rejoin.text, { reason: rejoin.reason, aside: rejoin.aside });
  api = await createApi(environment, servicesForApi(environment, parts, host, reports, log));
  leave = () => {
    goneByMs ??= performance.now() + goneWithinMs + extraStopMs(environment.stopTimeoutS);
    dispatchStop(host);
    clearTimeout(lastMoment);
    lastMoment = setTimeout(() => {
      host.announceEnd(0, 'it was asked to stop, and its drain was not done in time');
      exit(0, 'not waiting longer');
    }, leaveWithinMs + extraStopMs(environment.stopTimeoutS)).unref();
  };
  await listen(environment);
  await host.start();
  isStarted = true;
  registrantCalls.start();
  await noteWhereItRuns(environment, transport, log);
  logConfinement(parts.confinement, log);
  log.info({ id: transport.self, name: environment.name, addresses: transport.addresses() }, 'started');
  watchLoad(host);
  awaitAdmission(host, () => onAdmitted(environment, parts, reportEvent));
}

function onAdmitted({ dataDirectory }: Environment, { admission, rejoin }: Parts, reportEvent: ReportEvent): void {
  admission.resolve();
  discovery?.start();
  setTimeout(loader.keepCompiledCode, compiledAfterMs).unref();
  const returned = (): void => reportEvent('rejoined', 'it is a member again, as a new node', {});
  Promise.all([removeRefusals(dataDirectory), rejoin?.done().then(returned)]).catch((error) => fail(error, log));
}

/**
 * Ends the process with one line that says what to do, and an exit code that scripts can distinguish. Tells the other
 * nodes first, if possible.
 */
function fail(error: unknown, log: Logger): void {
  const known = error as NodeJS.ErrnoException;
  let code = storeExitCode(known);
  let text = known.message;
  if (error instanceof EnvironmentError) code = exitCodes.settings;
  else if (error instanceof DataDirectoryError) code = exitCodes.wrongCluster;
  else if (error instanceof JoinRefused) code = exitCodes.refused;
  else if ([IdentityDamaged, DataDirectoryDamaged, KeyRingDamaged].some((kind) => error instanceof kind))
    code = exitCodes.damaged;
  else if (error instanceof ListenFailed) code = exitCodes.portTaken;
  else if (error instanceof OriginalRuns) code = exitCodes.runsAlready;
  else if (isDiskFull(error)) text = `The disk is full: ${known.message}. Free some space and start the node again.`;
  else if (known.code === 'EACCES' && known.syscall === 'listen') {
    code = exitCodes.portTaken;
    text = `This user may not listen on a port: ${known.message}. Nothing was changed. Set CONCLAVE_ADMIN_PORT to one from 1024 on.`;
  } else if (known.code === 'EADDRINUSE') {
    code = exitCodes.portTaken;
    text = `A port is taken: ${known.message}. Nothing was changed. Set CONCLAVE_ADMIN_PORT to a free one.`;
  }
  log.fatal({ code, ...(code === exitCodes.internal && { stack: known.stack }) }, text);
  process.stderr.write(`${text}\n`);
  endCode ??= code;
  // Another process that runs as this node would lose its connections to this process.
  if (announceEnd === undefined || error instanceof StoreBusy || error instanceof OriginalRuns) process.exit(endCode);
  const end = (): never => process.exit(endCode);
  announceEnd(code, shortReason(error, text)).then(end, end);
}

/**
 * Logs an error that no code caught, and ends the node. A node that is ending already keeps its exit code, by which a
 * supervisor decides whether to start it again.
 */
function onUncaught(thrown: unknown): void {
  const error = thrown instanceof Error ? thrown : new Error(thrownText(thrown));
  log.error({ stack: error.stack }, `uncaught error: ${error.message}`);
  if (endCode !== undefined) return;
  // The start would go on while the other nodes are told.
  if (!isStarted) announceEnd = undefined;
  fail(error, log);
}

/**
 * Tells the other nodes about a node that failed to start. Nobody knows a node without an identity or join addresses.
 */
async function announceUnstarted(environment: Environment, code: number, reason: string): Promise<void> {
  const { dataDirectory, networkKeyFile, join: addresses } = environment;
  if (addresses.length === 0) return;
  await access(join(dataDirectory, identityFileName));
  const networkFile = networkKeyFile === undefined ? undefined : await readFile(networkKeyFile);
  const { guard: networkKey } = await KeyStore.open(dataDirectory, { networkKey: networkFile, tokenPublicKeysPem: '' });
  const identity = await loadIdentity(dataDirectory);
  await announceWithoutNode(
    { identity, networkKey, join: addresses, names: namesAt(environment.dnsServers) },
    code,
    reason,
  );
}

/** Returns the reason for the other nodes, without paths of this machine and without advice for its operator. */
function shortReason(error: unknown, text: string): string {
  if (error instanceof StoreFull) return 'its disk is full';
  if (error instanceof StoreDamaged) return `its store is damaged: ${error.what}`;
  if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE')
    return `a port that it needs is taken: ${(error as Error).message}`;
  return /^.*?[.](?= |$)/s.exec(text)?.[0].slice(0, -1) ?? text;
}

const lines = new LogLines(process.stdout.fd, process.env['CONCLAVE_LOG_FILE']);
process.on('exit', () => lines.flushSync());
const log = pino({ base: null }, lines);
const waitLog = new WaitLog((text) => log.warn(text));
process.on('uncaughtException', onUncaught).on('unhandledRejection', onUncaught);
holdAfterFailure(process.env, log)
  .then(() => {
    const environment = readEnvironment(process.env);
    log.level = environment.logLevel;
    return run(environment, log);
  })
  .catch((error) => fail(error, log));
