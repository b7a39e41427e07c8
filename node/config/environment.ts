import { readFileSync } from 'node:fs';
import { cpus, hostname } from 'node:os';
import { isAbsolute } from 'node:path';
import {
  imageCapability,
  imagePattern,
  interpreterCapability,
  interpreterPattern,
} from '../agents/model/agent-type.ts';
import { defaultSettings, type Settings, type TimeoutProfile, timeoutProfileNames } from '../kernel/model/settings.ts';
import type { Profile } from '../kernel/wire/message.ts';
import { nameText, nodeNameOfHost, nodeNamePattern, nodeNameRule, whatIsWrongWithName } from '../lib/name-text.ts';
import { type ConfinementSettings, readConfinement } from './confinement-settings.ts';
import { EnvironmentError, quoted } from './environment-error.ts';
import { type AdminSettings, readAdmin } from './https-settings.ts';
import { type InvitationSettings, readInvitationSettings } from './invitation-settings.ts';
import { readOffer } from './offer-settings.ts';
import { toAnnouncedAddress, toDnsServer, toJoinAddress, toListenAddress } from './peer-address.ts';

/** Default of CONCLAVE_STOP_TIMEOUT: the time after which a container engine kills a container. */
export const stopTimeoutSDefault = 10;

/** The time that a stop may take beyond the default. All of it goes to the drain. */
export const extraStopMs = (stopTimeoutS: number): number => (stopTimeoutS - stopTimeoutSDefault) * 1_000;

export function stopSettingsOf(stopTimeoutS: number): Pick<Settings, 'stopDrainMs' | 'leaveTimeoutMs'> {
  const extraMs = extraStopMs(stopTimeoutS);
  const { stopDrainMs, leaveTimeoutMs } = defaultSettings;
  return { stopDrainMs: stopDrainMs + extraMs, leaveTimeoutMs: leaveTimeoutMs + extraMs };
}

const wrong = (problem: string): EnvironmentError =>
  new EnvironmentError('CONCLAVE_FOUNDERS', problem, 'conclave-0,conclave-1,conclave-2');

/**
 * Returns the number of founders that this node expects. Nodes that all have the same settings, as the pods of a
 * StatefulSet do, name their founders instead: six nodes that each expected three could found two clusters. Throws
 * `EnvironmentError`.
 */
export function readExpect(name: string, founders: readonly string[], expect: number): number {
  if (founders.length === 0) return expect;
  if (expect > 0) throw wrong('excludes CONCLAVE_EXPECT: the founders expect as many as it names');
  const invalid = founders.find((one) => !nodeNamePattern.test(one));
  if (invalid !== undefined) throw wrong(`has ${quoted(invalid)}, not ${nodeNameRule}`);
  return founders.includes(name) ? new Set(founders).size : 0;
}

const outgoingName = /^(CONCLAVE_(SITE_PROXY(_FILE)?|IN_CONTAINER)|(HTTPS?|NO)_PROXY|AWS_(DEFAULT_)?REGION)$/i;
const logLevels = ['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent'] as const;
export type LogLevel = (typeof logLevels)[number];

const onDamages = ['rejoin', 'stop'] as const;
/** Reaction of a node to a damaged store: rejoin as a new member, or stop and leave everything as it is. */
export type OnDamage = (typeof onDamages)[number];

/** Returns a name that all containers of a machine share: the id that their common kernel gave to this boot. */
function machineName(): string {
  try {
    return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').slice(0, 8);
  } catch {
    return hostname();
  }
}

/** The settings of this node, read from the environment and checked. */
export interface Environment extends AdminSettings {
  /** For the variables of features, which their host parts read. */
  read: VariableReader;
  variables: Variables;
  dataDirectory: string;
  name: string;
  listen: string[];
  announce: string[];
  join: string[];
  /** The DNS servers that resolve the names of nodes; empty: the system's resolver. */
  dnsServers: string[];
  expect: number;
  /** Number of members that the cluster is about to have; 0 if unknown. */
  growsTo: number;
  /** Number of voters that the cluster should have. */
  voters: number;
  /** Whether leaders answer reads under a lease, without asking a majority each time. Leases rely on clocks. */
  leaseReads: boolean;
  timeoutProfile: TimeoutProfile;
  /** Origins whose pages may use the HTTP API from a browser. */
  corsOrigins: string[];
  networkKeyFile: string | undefined;
  tokenPublicKeyFile: string;
  joinKeyFile: string | undefined;
  invitation: InvitationSettings | undefined;
  site: string;
  /** Name of the machine. Nodes of a site with the same name fail together. */
  machine: string;
  /** Number of processors of that machine; undefined if a user has named it, since the name may be that of a whole rack. */
  machineCores: number | undefined;
  capabilities: string[];
  /** Labels, taints and resources of the node, and the agent types that it is dedicated to. */
  offer: NonNullable<Profile['offer']>;
  agentsMax: number;
  typesDirectory: string | undefined;
  /** File with the environment variables for agents. */
  agentVariablesFile: string | undefined;
  /** Directory with the operator's own strategies. */
  strategiesDirectory: string | undefined;
  /** Interpreters that may run `process` agents: name → absolute path. */
  interpreters: Map<string, string>;
  confinement: ConfinementSettings;
  /** Settings for agents in containers: the engine's socket, and the allowed images. */
  containers: { socketPath: string; images: string[]; owner: string | undefined } | undefined;
  /** The variables for connections to outside services, unchecked: the proxies, and the region of S3. */
  outgoingVariables: Variables;
  onDamage: OnDamage;
  /** Time from a request to stop until the process has ended at the latest. */
  stopTimeoutS: number;
  logLevel: LogLevel;
}

interface AddressKind {
  /** Converts the address to the form that the node uses; undefined when it is not of this kind. */
  read(text: string): string | undefined;
  problem: string;
  example: string;
}

const listened: AddressKind = {
  read: toListenAddress,
  problem: 'not a multiaddr of a host and a TCP port',
  example: '/ip4/0.0.0.0/tcp/7000',
};
const announced: AddressKind = { ...listened, read: toAnnouncedAddress, example: '/ip4/10.0.0.7/tcp/7000' };
const joined: AddressKind = {
  read: toJoinAddress,
  problem: 'neither host:port nor a multiaddr of a host and a TCP port, nor srv:<name>',
  example: 'node-1:7000',
};
const dnsServer: AddressKind = {
  read: toDnsServer,
  problem: 'not an IP address, with or without a port',
  example: '127.0.0.1:8600',
};

/** Converts addresses to multiaddrs. Throws `EnvironmentError`. */
function readAddresses(name: string, parts: readonly string[], { read, problem, example }: AddressKind): string[] {
  return parts.map((part) => {
    const address = read(part);
    if (address !== undefined) return address;
    throw new EnvironmentError(name, `has ${quoted(part)}, ${problem}`, example);
  });
}

/** Largest number of capabilities of a node, including those for interpreters, images and discovery. */
const capabilitiesMax = 64;
const interpretersMax = 16;

/** Parses CONCLAVE_INTERPRETERS. Throws `EnvironmentError`. */
function readInterpreters(parts: readonly string[]): Map<string, string> {
  const wrong = (problem: string): EnvironmentError =>
    new EnvironmentError('CONCLAVE_INTERPRETERS', problem, 'python3=/usr/bin/python3');
  if (parts.length > interpretersMax) throw wrong(`has ${parts.length} programs, at most ${interpretersMax} are taken`);
  return new Map(
    parts.map((part): [string, string] => {
      const [name = '', path = ''] = part.split(/=(.*)/s);
      if (interpreterPattern.test(name) && isAbsolute(path)) return [name, path];
      throw wrong(`has ${quoted(part)}, not a name and the absolute path of a program`);
    }),
  );
}

const imagesMax = 16;
const ownerPattern = /^[A-Za-z0-9][A-Za-z0-9._/-]{0,127}$/;

/** Checks the settings for agents in containers. Throws `EnvironmentError`. */
function readContainers(
  socketPath: string | undefined,
  images: string[],
  owner: string | undefined,
): Environment['containers'] {
  const wrongImages = (problem: string): EnvironmentError =>
    new EnvironmentError('CONCLAVE_CONTAINER_IMAGES', problem, 'conversation-agent:1');
  if (socketPath === undefined && images.length === 0) return undefined;
  if (socketPath === undefined || !isAbsolute(socketPath)) {
    const problem = socketPath === undefined ? 'is missing beside CONCLAVE_CONTAINER_IMAGES' : 'is no absolute path';
    throw new EnvironmentError('CONCLAVE_CONTAINERS', problem, '/var/run/docker.sock');
  }
  if (images.length === 0) throw wrongImages('is missing beside CONCLAVE_CONTAINERS');
  if (images.length > imagesMax) throw wrongImages(`has ${images.length} images, at most ${imagesMax} are taken`);
  const wrong = images.find((image) => !imagePattern.test(image));
  if (wrong !== undefined) throw wrongImages(`has ${quoted(wrong)}, not the reference of an image`);
  if (owner !== undefined && !ownerPattern.test(owner)) {
    const problem = `is ${quoted(owner)}, not up to 128 letters, digits, dots, dashes and slashes`;
    throw new EnvironmentError('CONCLAVE_CONTAINER_OWNER', problem, 'conclave/node-1');
  }
  return { socketPath, images, owner };
}

/** Checks CONCLAVE_CORS_ORIGINS. Throws `EnvironmentError`. */
function readOrigins(parts: string[]): string[] {
  const wrong = parts.find((part) => !URL.canParse(part) || new URL(part).origin !== part);
  if (wrong === undefined) return parts;
  const problem = `has ${JSON.stringify(wrong)}, not the scheme, host and port of a page and nothing behind them`;
  throw new EnvironmentError('CONCLAVE_CORS_ORIGINS', problem, 'https://desk.example.com');
}

export type Variables = Readonly<Record<string, string | undefined>>;

/**
 * Returns the intended value of a variable: without the carriage return that a file saved on Windows has at the end of
 * a line, and without the quotes that Docker keeps.
 */
function plainValue(value: string): string {
  const line = value.replace(/[\r\n]+$/, '');
  return /^(["']).*\1$/s.test(line) && line.length > 1 ? line.slice(1, -1) : line;
}

const plainValues = (given: Variables): Variables =>
  Object.fromEntries(
    Object.entries(given).map(([name, value]) => [name, value === undefined ? undefined : plainValue(value)]),
  );

/** Reads a name that the operator chose. Throws `EnvironmentError`. */
function readName(variable: string, text: string, example: string): string {
  const name = nameText(text);
  const problem = whatIsWrongWithName(name);
  if (problem === undefined) return name;
  throw new EnvironmentError(variable, `has ${quoted(name)}, which ${problem}`, example);
}

function checkNodeName(name: string): string {
  if (nodeNamePattern.test(name)) return name;
  const problem = `is ${quoted(name)}, not ${nodeNameRule}`;
  throw new EnvironmentError('CONCLAVE_NAME', problem, 'node-1');
}

type Read = (name: string, other: string) => string;

/** A node that joins by invitation writes its key files itself. Throws `EnvironmentError`. */
function readKeyFiles(variables: Variables, text: Read, needed: Read) {
  const invitation = readInvitationSettings(text);
  const { networkKey, tokenPublicKey } = invitation?.files ?? {};
  return {
    invitation,
    networkKeyFile: networkKey ?? variables['CONCLAVE_NETWORK_KEY_FILE'],
    joinKeyFile: text('CONCLAVE_JOIN_KEY_FILE', '') || undefined,
    tokenPublicKeyFile: tokenPublicKey ?? needed('CONCLAVE_TOKEN_PUBLIC_KEY_FILE', '/secrets/token-public.pem'),
  };
}

/** Reads the capabilities that the operator named, and the settings that add further ones. */
function readCapabilities(
  variables: Variables,
  list: (name: string) => string[],
): Pick<Environment, 'capabilities' | 'interpreters' | 'containers'> {
  const interpreters = readInterpreters(list('CONCLAVE_INTERPRETERS'));
  const images = list('CONCLAVE_CONTAINER_IMAGES');
  const containers = readContainers(variables['CONCLAVE_CONTAINERS'], images, variables['CONCLAVE_CONTAINER_OWNER']);
  const named = list('CONCLAVE_CAPABILITIES').map((one) => readName('CONCLAVE_CAPABILITIES', one, 'gpu,cuda=12.4'));
  return { capabilities: [...new Set(named)], interpreters, containers };
}

/** All capabilities of a node. Those that the operator named yield to those for what the node can run. */
export function capabilitiesOf(
  { capabilities, interpreters, containers }: Environment,
  ofFeatures: readonly string[],
): string[] {
  const added = [
    ...interpreters.keys().map(interpreterCapability),
    ...(containers?.images ?? []).map(imageCapability),
    ...ofFeatures,
  ];
  return [...capabilities.slice(0, capabilitiesMax - added.length), ...added];
}

/** Functions that read one variable each. They throw `EnvironmentError` for an invalid value. */
function readerOf(variables: Variables) {
  /** An empty variable, such as one without a value in a compose file, counts as not set. */
  const text = (name: string, otherwise: string): string => variables[name]?.trim() || otherwise;
  const list = (name: string, otherwise = ''): string[] =>
    (variables[name] ?? otherwise)
      .split(',')
      .map((part) => part.trim())
      .filter((part) => part !== '');
  const needed = (name: string, example: string): string => {
    const value = variables[name];
    if (value === undefined || value === '') throw new EnvironmentError(name, 'is missing', example);
    return value;
  };
  const whole = (name: string, otherwise: number, min: number, max: number): number => {
    const value = Number(variables[name] ?? otherwise);
    if (Number.isInteger(value) && value >= min && value <= max) return value;
    throw new EnvironmentError(
      name,
      `is ${quoted(variables[name] ?? '')}, not a whole number from ${min} to ${max}`,
      String(otherwise),
    );
  };
  const oneOf = <T extends string>(name: string, known: readonly T[], otherwise: T): T => {
    const value = variables[name]?.trim() ?? otherwise;
    const found = known.find((one) => one === value);
    if (found !== undefined) return found;
    throw new EnvironmentError(name, `is ${quoted(value)}, not one of ${known.join(', ')}`, otherwise);
  };
  const isOn = (name: string): boolean => oneOf(name, ['off', 'on'], 'off') === 'on';
  return { text, list, needed, whole, oneOf, isOn };
}

export type VariableReader = ReturnType<typeof readerOf>;

/** Reads and checks the CONCLAVE_ variables. Throws `EnvironmentError` for the first invalid one. */
export function readEnvironment(given: Variables): Environment {
  const variables = plainValues(given);
  const read = readerOf(variables);
  const { text, list, needed, whole, oneOf, isOn } = read;
  const addresses = (name: string, otherwise: string, kind: AddressKind): string[] =>
    readAddresses(name, list(name, otherwise), kind);
  const name = checkNodeName(text('CONCLAVE_NAME', nodeNameOfHost(hostname())));
  return {
    read,
    variables,
    dataDirectory: needed('CONCLAVE_DATA', '/data'),
    name,
    listen: addresses('CONCLAVE_LISTEN', '/ip4/0.0.0.0/tcp/7000', listened),
    announce: addresses('CONCLAVE_ANNOUNCE', '', announced).slice(0, 8),
    join: addresses('CONCLAVE_JOIN', '', joined),
    dnsServers: addresses('CONCLAVE_DNS_SERVERS', '', dnsServer),
    expect: readExpect(name, list('CONCLAVE_FOUNDERS'), whole('CONCLAVE_EXPECT', 0, 0, 1_000)),
    growsTo: whole('CONCLAVE_GROWS_TO', 0, 0, 5_000),
    voters: whole('CONCLAVE_VOTERS', 5, 3, 7),
    leaseReads: isOn('CONCLAVE_LEASE_READS'),
    timeoutProfile: oneOf('CONCLAVE_TIMEOUTS', timeoutProfileNames, 'lan'),
    ...readAdmin(text, whole('CONCLAVE_ADMIN_PORT', 8000, 0, 65_535)),
    corsOrigins: readOrigins(list('CONCLAVE_CORS_ORIGINS')),
    ...readKeyFiles(variables, text, needed),
    site: readName('CONCLAVE_SITE', text('CONCLAVE_SITE', 'default'), 'eu-west'),
    machine: readName('CONCLAVE_MACHINE', text('CONCLAVE_MACHINE', machineName()), 'rack-7'),
    machineCores: text('CONCLAVE_MACHINE', '') === '' ? cpus().length || undefined : undefined,
    ...readCapabilities(variables, list),
    confinement: readConfinement(variables, list('CONCLAVE_GRANTS'), isOn('CONCLAVE_UNSAFE_UNCONFINED')),
    offer: readOffer(list),
    agentsMax: whole('CONCLAVE_AGENTS_MAX', 1_000, 1, 100_000),
    typesDirectory: variables['CONCLAVE_TYPES'],
    agentVariablesFile: variables['CONCLAVE_AGENT_ENV_FILE'] || undefined,
    strategiesDirectory: variables['CONCLAVE_STRATEGIES'] || undefined,
    stopTimeoutS: whole('CONCLAVE_STOP_TIMEOUT', stopTimeoutSDefault, stopTimeoutSDefault, 86_400),
    outgoingVariables: Object.fromEntries(Object.entries(variables).filter(([name]) => outgoingName.test(name))),
    onDamage: oneOf('CONCLAVE_ON_DAMAGE', onDamages, 'rejoin'),
    logLevel: oneOf('CONCLAVE_LOG_LEVEL', logLevels, 'info'),
  };
}
