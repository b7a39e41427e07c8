import type { ContainerCreateOptions, ContainerInfo } from 'dockerode';
import tar from 'tar-stream';
import { FrameScanner } from '../node/lib/framing.ts';
import { type AdminAddress, ownAddress } from './admin-address.ts';
import { engineAccess, type NodeEngine, programVariables } from './agent-programs.ts';
import { type Engine, engineStatus } from './engine.ts';
import type { Share } from './engines/layout.ts';
import type { FleetNode, HostSettings, NodeSecrets, NodeState } from './fleet.ts';
import { announcedOf, peerPortOf, withInvitation } from './join-address.ts';
import {
  agentVariablesName,
  backupSecretsName,
  extraCaName,
  growthVariables,
  webhookSecretName,
} from './node-settings.ts';
import { siteBinding, sitePortOf, siteVariables } from './site-port.ts';
import type { AgentPrograms } from './upgrade/node-setup.ts';

/** Labels that mark containers, networks and volumes as a cluster's. */
export const labels = {
  cluster: 'conclave.cluster',
  node: 'conclave.node',
  /** Number of founding members, on a node that is or was one of them; else 0. */
  expect: 'conclave.expect',
  portFirst: 'conclave.port-first',
  /** Host under which the node's admin port is reached; 127.0.0.1 when the label is missing. */
  adminHost: 'conclave.admin-host',
  /** `https` if the node's API uses it. */
  adminScheme: 'conclave.admin-scheme',
  /** State directory of the cluster on the host, which contains the secrets. */
  home: 'conclave.home',
  /** The `HostSettings` that the container was created with, as JSON; none when the label is missing. */
  hostSettings: 'conclave.host-settings',
  /** On containers of agents: the node that created them, as `cluster/node`. */
  owner: 'conclave.owner',
  /** Label by which the earlier system found the containers of its agents. */
  agentCapable: 'autogen.agent.capable',
} as const;

export const peerPort = 7000;
/** Admin port of a node inside its container. */
export const adminPort = 8000;
/** Longer than the 10 s that a node takes at most, because on a busy machine its last timer may be late. */
const stopTimeoutS = 15;
const secretsDirectory = 'secrets';
const agentVariablesFile = 'agents.env';
const certificateFile = 'api-certificate.pem';
const certificateKeyFile = 'api-key.pem';
const otlpHeadersFile = 'otlp-headers';
const backupSecretsFile = 'backup.env';
const webhookSecretFile = 'webhook.secret';
const siteProxyFile = 'site-proxy.env';
const extraCaFile = 'extra-ca.pem';
const invitationFile = 'invitation';
/** Id of the user and of the group that a node runs as. */
export const nodeUser = 1000;

/** Settings from which the container of a node is created. */
export interface NodePlan {
  cluster: string;
  number: number;
  image: string;
  /** Number of founding members; 0 for a node that only joins. */
  expect: number;
  /** Whether the node founded the cluster alone, and others have joined. With an empty disk it must not found a second one. */
  isFormerFounder?: boolean;
  /** Number of nodes that the cluster has when all new ones have joined. */
  growsTo?: number | undefined;
  portFirst: number;
  address: AdminAddress;
  /** Whether a node without a certificate may be reached from other machines. */
  allowsPlainHttp?: boolean;
  hostSettings?: HostSettings;
  /** Address on the engine's machine on which the peer port is published, if there is a join address. */
  peerBind?: string | undefined;
  /** Numbers of the nodes that this node dials first. */
  join: number[];
  share?: Share | undefined;
  home: string;
  programs: AgentPrograms;
  /** Further settings of the node, as environment variables. */
  settings: Readonly<Record<string, string>>;
  /** The files of `secretsArchive`. The container's variables name those that are there, and have none of their content. */
  secrets: NodeSecrets;
  /** Access to the engine, only where nodes may run agents in containers. */
  engine: NodeEngine | undefined;
}

/** Value of the `owner` label on containers that a node creates for agents. It survives a change of the node's id. */
export const ownerOf = (cluster: string, number: number): string => `${cluster}/${nodeNameOf(number)}`;

export const nodeNameOf = (number: number): string => `node-${number}`;
/**
 * Network between the nodes. It has no route to the outside, so `disconnect` cuts nothing but the traffic between
 * nodes.
 */
export const networkOf = (cluster: string): string => `conclave-${cluster}`;
/** Network from which the admin ports are published. Nodes cannot reach each other in it. */
export const adminNetworkOf = (cluster: string): string => `conclave-${cluster}.admin`;
/** Host name that only the network between the nodes resolves; the container's name resolves in both networks. */
export const hostOf = (cluster: string, number: number): string => `${nodeNameOf(number)}.${cluster}`;
export const containerNameOf = (cluster: string, number: number): string =>
  cluster === 'conclave' ? `conclave-${nodeNameOf(number)}` : `conclave-${cluster}-${nodeNameOf(number)}`;
export const volumeOf = (cluster: string, number: number): string => `${containerNameOf(cluster, number)}-data`;

/** The multiaddr of a node in the network between the nodes, which other hosts do not reach. */
export const addressOf = (cluster: string, number: number): string =>
  `/dns4/${hostOf(cluster, number)}/tcp/${peerPort}`;

/**
 * The addresses that a node announces. Its neighbours keep the short way: not every router sends packets for its outer
 * address back inside.
 */
function announcedBy({ cluster, number, hostSettings: { joinAddress, nodeName } = {} }: NodePlan): string[] {
  const inner = nodeName === undefined ? [addressOf(cluster, number)] : [];
  return joinAddress === undefined ? inner : [...inner, announcedOf(joinAddress, number)];
}

/**
 * The addresses that a node dials first. Of the nodes on other engines, these are the founders and the earlier ones. A
 * former founder has none of either, and dials the later ones.
 */
function joinedBy({ cluster, number, join, share, isFormerFounder }: NodePlan): string[] {
  const last = isFormerFounder ? Number.POSITIVE_INFINITY : Math.max(share?.founders ?? 0, number);
  const near = join.filter((other) => share?.elsewhere.has(other) !== true).map((other) => addressOf(cluster, other));
  const far = [...(share?.elsewhere ?? [])].filter(([other]) => other <= last);
  return [...near, ...far.map(([, address]) => address)];
}

/** The ports of a node's container that are published, each with its place on the engine's machine. */
function portBindings({ number, portFirst, address, hostSettings: { joinAddress } = {}, peerBind }: NodePlan) {
  const admin = { [`${adminPort}/tcp`]: [{ HostIp: address.bind, HostPort: String(portFirst + number - 1) }] };
  if (joinAddress === undefined) return admin;
  return { ...admin, [`${peerPort}/tcp`]: [{ HostIp: peerBind, HostPort: String(peerPortOf(joinAddress, number)) }] };
}

/** The variables that name the files of `secretsArchive`. */
function secretVariables(secrets: NodeSecrets) {
  return {
    ...(secrets.apiCertificate && {
      CONCLAVE_TLS_CERT_FILE: `/data/${secretsDirectory}/${certificateFile}`,
      CONCLAVE_TLS_KEY_FILE: `/data/${secretsDirectory}/${certificateKeyFile}`,
    }),
    CONCLAVE_NETWORK_KEY_FILE: `/data/${secretsDirectory}/network.key`,
    CONCLAVE_TOKEN_PUBLIC_KEY_FILE: `/data/${secretsDirectory}/token-public.pem`,
    ...(secrets.joinKey && { CONCLAVE_JOIN_KEY_FILE: `/data/${secretsDirectory}/join.key` }),
    ...(secrets.agentVariables && { [agentVariablesName]: `/data/${secretsDirectory}/${agentVariablesFile}` }),
    ...(secrets.otlpHeaders && { CONCLAVE_OTLP_HEADERS_FILE: `/data/${secretsDirectory}/${otlpHeadersFile}` }),
    ...(secrets.backupSecrets && { [backupSecretsName]: `/data/${secretsDirectory}/${backupSecretsFile}` }),
    ...(secrets.webhookSecret && { [webhookSecretName]: `/data/${secretsDirectory}/${webhookSecretFile}` }),
    ...(secrets.extraCa && { [extraCaName]: `/data/${secretsDirectory}/${extraCaFile}` }),
    CONCLAVE_SITE_PROXY_FILE: `/data/${secretsDirectory}/${siteProxyFile}`,
  };
}

/**
 * Returns the options for creating a node's container, without secrets: `docker inspect` shows the options to anyone.
 */
export function containerOptions(plan: NodePlan): ContainerCreateOptions & { name: string } {
  const { cluster, number, image, expect, portFirst, address, home, programs, hostSettings = {} } = plan;
  const sitePort = sitePortOf(programs.siteAddress, number, address);
  const PortBindings = { ...portBindings(plan), ...siteBinding(sitePort) };
  const access = engineAccess(plan.engine);
  const name = containerNameOf(cluster, number);
  const hostPort = portFirst + number - 1;
  const shared = { [labels.cluster]: cluster, [labels.node]: nodeNameOf(number), [labels.home]: home };
  const environment = {
    ...(plan.share && { CONCLAVE_MACHINE: plan.share.machine }),
    ...plan.settings,
    CONCLAVE_NAME: nodeNameOf(number),
    CONCLAVE_ANNOUNCE: announcedBy(plan).join(','),
    CONCLAVE_JOIN: joinedBy(plan).join(','),
    CONCLAVE_EXPECT: String(plan.isFormerFounder ? 0 : expect),
    ...growthVariables(expect, plan.growsTo),
    CONCLAVE_ON_FAILURE: 'hold',
    CONCLAVE_ADMIN_URL: `${plan.secrets.apiCertificate ? 'https' : 'http'}://${address.host}:${hostPort}`,
    CONCLAVE_ADMIN_PUBLISHED_ON: address.bind,
    ...(plan.allowsPlainHttp && !plan.secrets.apiCertificate && { CONCLAVE_UNSAFE_PLAIN_HTTP: 'on' }),
    ...secretVariables(plan.secrets),
    ...programVariables(programs),
    ...siteVariables(sitePort, 'container'),
    ...(plan.engine !== undefined && { CONCLAVE_CONTAINER_OWNER: ownerOf(cluster, number) }),
  };
  const variables = withInvitation(environment, hostSettings, `/data/${secretsDirectory}/${invitationFile}`);
  return {
    name,
    Image: image,
    Hostname: name,
    Env: Object.entries(variables).map(([key, value]) => `${key}=${value}`),
    Labels: {
      ...shared,
      [labels.expect]: String(expect),
      [labels.portFirst]: String(portFirst),
      [labels.adminHost]: address.host,
      ...(plan.secrets.apiCertificate && { [labels.adminScheme]: 'https' }),
      [labels.agentCapable]: 'true',
      ...(hostSettings.joinAddress && { [labels.hostSettings]: JSON.stringify(hostSettings) }),
    },
    ExposedPorts: Object.fromEntries(Object.keys(PortBindings).map((port) => [port, {}])),
    StopSignal: 'SIGTERM',
    StopTimeout: stopTimeoutS,
    HostConfig: {
      PortBindings,
      Mounts: [
        { Type: 'volume', Source: volumeOf(cluster, number), Target: '/data', VolumeOptions: volumeOptions(shared) },
        ...access.mounts,
      ],
      ...access.hostConfig,
      // Process 1 has to be an init process, which reaps the processes that agents left behind.
      Init: true,
      Tmpfs: { '/tmp': 'rw,nosuid,nodev,size=64m,mode=1777' },
      ReadonlyRootfs: true,
      CapDrop: ['ALL'],
      SecurityOpt: ['no-new-privileges'],
      // A node comes back after a crash or a reboot, but not after `kill` or `stop`.
      RestartPolicy: { Name: 'unless-stopped' },
      LogConfig: { Type: 'json-file', Config: { 'max-size': '10m', 'max-file': '2' } },
      NetworkMode: adminNetworkOf(cluster),
    },
  };
}

function volumeOptions(shared: Record<string, string>) {
  return { NoCopy: false, Labels: shared, DriverConfig: { Name: 'local', Options: {} } };
}

/** Packs the secrets into an archive for /data that only the node's user can read. */
export function secretsArchive(secrets: NodeSecrets): NodeJS.ReadableStream {
  const pack = tar.pack();
  const owner = { uid: nodeUser, gid: nodeUser };
  pack.entry({ name: secretsDirectory, type: 'directory', mode: 0o700, ...owner });
  const files = {
    'network.key': secrets.networkKey,
    'token-public.pem': secrets.tokenPublicKey,
    'join.key': secrets.joinKey,
    [invitationFile]: secrets.invitation,
    [certificateFile]: secrets.apiCertificate?.cert,
    [certificateKeyFile]: secrets.apiCertificate?.key,
    [agentVariablesFile]: secrets.agentVariables,
    [otlpHeadersFile]: secrets.otlpHeaders,
    [backupSecretsFile]: secrets.backupSecrets,
    [webhookSecretFile]: secrets.webhookSecret,
    [siteProxyFile]: secrets.siteProxy,
    [extraCaFile]: secrets.extraCa,
  };
  for (const [name, bytes] of Object.entries(files))
    if (bytes !== undefined)
      pack.entry({ name: `${secretsDirectory}/${name}`, mode: 0o400, ...owner }, Buffer.from(bytes));
  pack.finalize();
  return pack as unknown as NodeJS.ReadableStream;
}

/** Packs one file of the node's user into an archive for /data. */
export function fileArchive(name: string, text: string): NodeJS.ReadableStream {
  const pack = tar.pack();
  pack.entry({ name, mode: 0o600, uid: nodeUser, gid: nodeUser }, text);
  pack.finalize();
  return pack as unknown as NodeJS.ReadableStream;
}

const states: Record<string, NodeState> = {
  created: 'created',
  running: 'running',
  restarting: 'running',
  paused: 'paused',
};

/** Converts a listed container to a node; `undefined` for a container without our labels. */
export function readContainer(info: ContainerInfo): FleetNode | undefined {
  const name = info.Labels[labels.node] ?? '';
  const number = Number(/^node-(\d+)$/.exec(name)?.[1]);
  const portFirst = Number(info.Labels[labels.portFirst]);
  if (!Number.isInteger(number) || !Number.isInteger(portFirst)) return undefined;
  const exitCode = /^Exited \((\d+)\)/.exec(info.Status)?.[1];
  const hostSettings = JSON.parse(info.Labels[labels.hostSettings] ?? '{}') as HostSettings;
  return {
    name: hostSettings.nodeName ?? name,
    number,
    ...(hostSettings.joinAddress && { joinAddress: hostSettings.joinAddress }),
    state: states[info.State] ?? 'exited',
    exitCode: exitCode === undefined ? undefined : Number(exitCode),
    admin: `${info.Labels[labels.adminScheme] ?? 'http'}://${info.Labels[labels.adminHost] ?? ownAddress.host}:${portFirst + number - 1}`,
    handle: info.Id,
    connected:
      hostSettings.nodeName !== undefined ||
      networkOf(info.Labels[labels.cluster] ?? '') in (info.NetworkSettings?.Networks ?? {}),
  };
}

/** Takes the frames of every stream, also those in which the engine reports its own trouble with a log. */
class LogFrames extends FrameScanner {
  readonly parts: Uint8Array[] = [];

  protected onHeader(): void {}

  protected onPart(part: Uint8Array): void {
    this.parts.push(part);
  }
}

/** Extracts the text from the log of a container without a terminal, with its streams interleaved in order. */
export function readLogFrames(frames: Buffer): string {
  const log = new LogFrames(4);
  log.push(frames);
  return Buffer.concat(log.parts).toString('utf8');
}

/**
 * Reads the nodes from the engine's list of containers, in the order of their numbers. The engine restarts a node after
 * every exit, so a node that has ended for good is a running container: it counts as exited, with its code.
 */
export async function readNodes(engine: Engine, infos: readonly ContainerInfo[]): Promise<FleetNode[]> {
  const read = async (info: ContainerInfo): Promise<FleetNode[]> => {
    const node = readContainer(info);
    if (node === undefined) return [];
    const exitCode = await finalExitCode(engine, info).catch((error: unknown) => {
      // The container was removed meanwhile.
      if ([404, 409].includes(engineStatus(error) ?? 0)) return undefined;
      throw error;
    });
    return [exitCode === undefined ? node : { ...node, state: 'exited', exitCode }];
  };
  return (await Promise.all(infos.map(read))).flat().sort((a, b) => a.number - b.number);
}

async function finalExitCode(engine: Engine, { Id, State, Status }: ContainerInfo): Promise<number | undefined> {
  const container = engine.getContainer(Id);
  if (State === 'restarting') {
    // A program that ends before it can hold, as on a base image that lacks a library, fails again and again.
    const { RestartCount, State: now } = await container.inspect();
    return now.Restarting && RestartCount > 1 ? now.ExitCode : undefined;
  }
  // Each start resets the health of a container, and a held node never passes the check.
  if (State !== 'running' || Status.includes('(healthy)')) return undefined;
  const hold = holdIn(readLogFrames(await container.logs({ stdout: true, tail: 1, follow: false })));
  if (hold === undefined) return undefined;
  // The line stays the last one until the next start has logged something.
  return hold.time >= Date.parse((await container.inspect()).State.StartedAt) ? hold.held : undefined;
}

/** Reads the line that a held node logs (`node/host/failure-hold.ts`); undefined for any other line. */
function holdIn(line: string): { held: number; time: number } | undefined {
  try {
    const { held, time } = JSON.parse(line) as Record<string, unknown>;
    return typeof held === 'number' && typeof time === 'number' ? { held, time } : undefined;
  } catch {
    return undefined;
  }
}
