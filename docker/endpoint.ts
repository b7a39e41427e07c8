import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';

export interface EndpointTls {
  ca: Buffer | undefined;
  cert: Buffer | undefined;
  key: Buffer | undefined;
  /** Whether the engine's certificate is checked. */
  verify: boolean;
}

/** Address of a Docker engine, and the setting that it came from. */
export interface Endpoint {
  /** `unix:///path`, `npipe:////./pipe/name`, `tcp://host:port` or `ssh://user@host`. */
  host: string;
  /** Origin of the address, for messages: `DOCKER_HOST`, `Docker context "colima"`, `default`. */
  source: string;
  /** Environment variable that makes a command use this engine, such as `DOCKER_CONTEXT=colima`. */
  setting: string;
  tls: EndpointTls | undefined;
}

/** Thrown when the settings of the Docker command line do not lead to an engine. */
export class EndpointError extends Error {
  override readonly name = 'EndpointError';
}

type Variables = Readonly<Record<string, string | undefined>>;

const defaultContext = 'default';
const defaultPort = 2375;
const tlsPort = 2376;
const tlsFiles = ['ca.pem', 'cert.pem', 'key.pem'] as const;

/** Directory with the settings of the Docker command line. */
export const dockerConfigDirectory = (env: Variables = process.env): string =>
  env['DOCKER_CONFIG'] || join(homedir(), '.docker');

/** Reads `config.json` of the Docker command line; empty when the file is missing or unreadable, as for `docker`. */
export async function readDockerConfig(env: Variables = process.env): Promise<Record<string, unknown>> {
  try {
    const config: unknown = JSON.parse(await readFile(join(dockerConfigDirectory(env), 'config.json'), 'utf8'));
    return typeof config === 'object' && config !== null ? (config as Record<string, unknown>) : {};
  } catch {
    return {};
  }
}

/**
 * Finds the engine that `docker ps` would use: DOCKER_HOST, else the context that DOCKER_CONTEXT names, else the
 * current context of the Docker command line, else the engine of this machine. Throws `EndpointError`. `source`: where
 * the value of DOCKER_HOST came from, for messages.
 */
export async function findEndpoint(env: Variables = process.env, source = 'DOCKER_HOST'): Promise<Endpoint> {
  if (env['DOCKER_HOST']) return fromVariables(env, env['DOCKER_HOST'], source);
  const context = env['DOCKER_CONTEXT'] || (await currentContext(env));
  return context === defaultContext ? fromVariables(env, undefined, 'default') : fromContext(context, env);
}

/** Returns the context that `docker context use` has chosen. */
async function currentContext(env: Variables): Promise<string> {
  const { currentContext: chosen } = await readDockerConfig(env);
  return typeof chosen === 'string' && chosen !== '' ? chosen : defaultContext;
}

/** How a user can choose an engine, in order of precedence. */
export type EngineChoice = 'DOCKER_HOST' | 'DOCKER_CONTEXT' | 'docker context use';

/** Returns how the user chose the engine of `findEndpoint`, or `undefined` when it is only the default one. */
export async function findEngineChoice(env: Variables = process.env): Promise<EngineChoice | undefined> {
  if (env['DOCKER_HOST']) return 'DOCKER_HOST';
  if (env['DOCKER_CONTEXT']) return 'DOCKER_CONTEXT';
  return (await currentContext(env)) === defaultContext ? undefined : 'docker context use';
}

async function fromVariables(env: Variables, given: string | undefined, source: string): Promise<Endpoint> {
  const verify = Boolean(env['DOCKER_TLS_VERIFY']);
  const wantsTls = verify || Boolean(env['DOCKER_TLS']);
  const host = given === undefined ? machineHost(wantsTls) : readHost(given, source);
  const endpoint = { host, source, setting: `DOCKER_HOST=${host}` };
  // 2376 is the registered port for TLS, so an engine on this port speaks nothing else.
  const hasTls = host.startsWith('tcp:') && (wantsTls || host.endsWith(`:${tlsPort}`));
  if (!hasTls) return { ...endpoint, tls: undefined };
  const tls = await readTls(env['DOCKER_CERT_PATH'] || dockerConfigDirectory(env));
  return { ...endpoint, tls: { ...tls, verify: verify || !wantsTls } };
}

const machineHost = (wantsTls: boolean): string => (wantsTls ? `tcp://localhost:${tlsPort}` : localHost());

/**
 * Returns the socket of this machine's engine. Docker Desktop for Mac may have it only in the user's home directory.
 */
function localHost(): string {
  if (process.platform === 'win32') return 'npipe:////./pipe/docker_engine';
  const ofUser = join(homedir(), '.docker', 'run', 'docker.sock');
  const ofMachine = '/var/run/docker.sock';
  return `unix://${!existsSync(ofMachine) && existsSync(ofUser) ? ofUser : ofMachine}`;
}

async function fromContext(name: string, env: Variables): Promise<Endpoint> {
  const source = `Docker context "${name}"`;
  const contexts = join(dockerConfigDirectory(env), 'contexts');
  const id = createHash('sha256').update(name).digest('hex');
  const path = join(contexts, 'meta', id, 'meta.json');
  let endpoint: { Host?: unknown; SkipTLSVerify?: unknown } | undefined;
  try {
    const meta = JSON.parse(await readFile(path, 'utf8')) as { Endpoints?: { docker?: typeof endpoint } };
    endpoint = meta.Endpoints?.docker;
  } catch (error) {
    const isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT';
    const why = isMissing ? 'it does not exist' : `${path} cannot be read (${(error as Error).message})`;
    throw new EndpointError(`${source} cannot be used: ${why}; "docker context ls" lists them`);
  }
  const host = endpoint?.Host;
  if (typeof host !== 'string' || host === '') throw new EndpointError(`${source} names no Docker engine`);
  const tls = await readTls(join(contexts, 'tls', id, 'docker'));
  const skipsCheck = endpoint?.SkipTLSVerify === true;
  const hasTls = skipsCheck || tls.ca !== undefined || tls.cert !== undefined;
  return {
    host: readHost(host, source),
    source,
    setting: `DOCKER_CONTEXT=${name}`,
    tls: hasTls ? { ...tls, verify: !skipsCheck } : undefined,
  };
}

async function readTls(directory: string): Promise<Omit<EndpointTls, 'verify'>> {
  const [ca, cert, key] = await Promise.all(
    tlsFiles.map((name) =>
      readFile(join(directory, name)).catch((error: NodeJS.ErrnoException) => {
        if (error.code === 'ENOENT') return undefined;
        throw new EndpointError(`the TLS files for it cannot be read: ${error.message}`);
      }),
    ),
  );
  return { ca, cert, key };
}

/**
 * Parses an address as `docker` does. The default scheme is TCP, the default port is 2375, and a socket address without
 * a path means the engine of this machine.
 */
function readHost(text: string, source: string): string {
  const wrong = (): EndpointError =>
    new EndpointError(
      `${source} has ${JSON.stringify(text)}, which is no address of an engine; examples are ` +
        'unix:///var/run/docker.sock, tcp://10.0.0.5:2375 and ssh://user@host',
    );
  const [, scheme = 'tcp', rest = ''] = /^(?:([a-z]+):\/\/)?(.*)$/s.exec(text.trim()) ?? [];
  if (scheme === 'unix' || scheme === 'npipe') return rest === '' ? localHost() : `${scheme}://${rest}`;
  if ((scheme !== 'tcp' && scheme !== 'ssh') || rest.startsWith('/')) throw wrong();
  try {
    const url = new URL(`http://${rest.startsWith(':') || rest === '' ? 'localhost' : ''}${rest}`);
    if (url.password !== '') throw wrong();
    if (scheme === 'ssh') return `ssh://${rest}`;
    // URL omits port 80, the default of HTTP.
    const port = url.port || (/:80(?:\/|$)/.test(rest) ? '80' : defaultPort);
    return `tcp://${url.hostname}:${port}`;
  } catch {
    throw wrong();
  }
}
