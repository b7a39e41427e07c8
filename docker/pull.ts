import { execFile } from 'node:child_process';
import { readDockerConfig } from './endpoint.ts';
import { type Engine, type EngineMessage, engineMessage, readProgress } from './engine.ts';
import type { OnProgress } from './fleet.ts';

/** A registry login, as the Engine API expects it for a pull. */
export interface RegistryLogin {
  serveraddress: string;
  username?: string;
  password?: string;
  /** Token that replaces the password. */
  identitytoken?: string;
}

type Variables = Readonly<Record<string, string | undefined>>;
type Fields = Record<string, unknown>;

/** Key under which the Docker command line stores the login for Docker Hub. */
const hub = 'https://index.docker.io/v1/';
const helperTimeoutMs = 10_000;
/** User name that a credential helper returns when its secret is a token and not a password. */
const tokenName = '<token>';

const fieldsOf = (value: unknown): Fields => (typeof value === 'object' && value !== null ? (value as Fields) : {});
const textOf = (value: unknown): string => (typeof value === 'string' ? value : '');

/** Returns the registry of an image, as the key of its login: Docker Hub when the reference names none. */
function registryOf(image: string): string {
  const [first = '', ...rest] = image.split('/');
  const isHost = rest.length > 0 && (/[.:]/.test(first) || first === 'localhost');
  return !isHost || first === 'docker.io' || first === 'index.docker.io' ? hub : first;
}

/**
 * Returns the login that `docker login` stored for the image's registry: in the configuration of the Docker command
 * line, or in its credential helper. Undefined without a login; a helper that fails counts as no login, as with `docker
 * pull`.
 */
export async function registryLogin(image: string, env: Variables = process.env): Promise<RegistryLogin | undefined> {
  const config = await readDockerConfig(env);
  const registry = registryOf(image);
  const helper = textOf(fieldsOf(config['credHelpers'])[registry]) || textOf(config['credsStore']);
  const login = helper === '' ? readLogin(fieldsOf(config['auths']), registry) : await askHelper(helper, registry, env);
  return login && { ...login, serveraddress: registry };
}

type Found = Omit<RegistryLogin, 'serveraddress'>;

function readLogin(logins: Fields, registry: string): Found | undefined {
  const hostOf = (name: string): string => name.replace(/^https?:\/\//, '').replace(/\/.*$/s, '');
  const name = registry in logins ? registry : Object.keys(logins).find((one) => hostOf(one) === hostOf(registry));
  const { auth, identitytoken } = fieldsOf(logins[name ?? '']);
  const [, username = '', password = ''] = /^([^:]*):(.*)$/s.exec(Buffer.from(textOf(auth), 'base64').toString()) ?? [];
  if (textOf(identitytoken) !== '') return { username, identitytoken: textOf(identitytoken) };
  return username === '' ? undefined : { username, password };
}

async function askHelper(helper: string, registry: string, env: Variables): Promise<Found | undefined> {
  // The name becomes part of a program's name, so a path is not allowed.
  if (!/^[\w.-]+$/.test(helper)) return undefined;
  const answer = await new Promise<string>((resolve) => {
    const options = { timeout: helperTimeoutMs, env: { ...env } };
    const asked = execFile(`docker-credential-${helper}`, ['get'], options, (error, out) => resolve(error ? '' : out));
    asked.stdin?.on('error', () => {});
    asked.stdin?.end(registry);
  });
  try {
    const { Username, Secret } = fieldsOf(JSON.parse(answer));
    const username = textOf(Username);
    const secret = textOf(Secret);
    if (secret === '') return undefined;
    return username === tokenName ? { identitytoken: secret } : { username, password: secret };
  } catch {
    return undefined;
  }
}

export interface PullLimits {
  /** Time without an answer from the registry after which the user is told what the pull waits for. */
  tellMs: number;
  /** Time limit until the engine reports an answer from the registry. The engine itself mostly gives up after 15 s. */
  answerMs: number;
  /**
   * Time limit between two later messages of the engine, which may unpack a large layer for minutes without a message.
   */
  silenceMs: number;
}

const limitsDefault: PullLimits = { tellMs: 5_000, answerMs: 60_000, silenceMs: 600_000 };
/** Progress between two reports, in percentage points. */
const stepPercent = 5;
const mb = 1_000_000;

/**
 * Makes the engine pull an image, with the user's login for its registry, and waits as long as the engine makes
 * progress. Returns the reason for a failure, or undefined when the image is there. Throws when `signal` is aborted.
 */
export async function pullImage(
  engine: Engine,
  image: string,
  onProgress: OnProgress,
  signal?: AbortSignal,
  { tellMs, answerMs, silenceMs }: PullLimits = limitsDefault,
): Promise<string | undefined> {
  const silence = new AbortController();
  const giveUp = (why: string): void => silence.abort(new Error(why));
  let timer = setTimeout(giveUp, answerMs, 'its registry does not answer');
  const progress = new PullProgress(image, onProgress);
  const telling = setTimeout(() => progress.tellWaiting(), tellMs);
  const abortSignal = signal === undefined ? silence.signal : AbortSignal.any([silence.signal, signal]);
  try {
    const authconfig = await registryLogin(image);
    const stream = await engine.pull(image, { abortSignal, ...(authconfig !== undefined && { authconfig }) });
    await readProgress(stream, (message) => {
      clearTimeout(telling);
      clearTimeout(timer);
      timer = setTimeout(giveUp, silenceMs, `the engine has said nothing for ${silenceMs / 1_000} s`);
      progress.take(message);
    });
    return undefined;
  } catch (error) {
    signal?.throwIfAborted();
    return engineMessage(silence.signal.aborted ? silence.signal.reason : error);
  } finally {
    clearTimeout(telling);
    clearTimeout(timer);
  }
}

/** Adds up the download progress of all layers, and reports the sum every few percent. */
class PullProgress {
  readonly #image: string;
  readonly #onProgress: OnProgress;
  readonly #layers = new Map<string, { current: number; total: number }>();
  #reported = -stepPercent;
  #isUnpacking = false;

  constructor(image: string, onProgress: OnProgress) {
    this.#image = image;
    this.#onProgress = onProgress;
    onProgress({ phase: 'image', text: `pulling ${image}` });
  }

  take({ id = '', status = '', progressDetail = {} }: EngineMessage): void {
    const { current, total } = progressDetail;
    const layer = this.#layers.get(id);
    if (status === 'Downloading' && current !== undefined && total !== undefined) {
      this.#layers.set(id, { current, total });
    } else if (status === 'Download complete' && layer !== undefined) layer.current = layer.total;
    else if (status !== 'Extracting') return;
    const sum = (which: 'current' | 'total'): number =>
      [...this.#layers.values()].reduce((all, one) => all + one[which], 0);
    const done = sum('current');
    const all = sum('total');
    if (status === 'Extracting' && done >= all) this.#tellUnpacking();
    const percent = all === 0 ? 0 : (done / all) * 100;
    // Layers that are found later lower the percentage again.
    if (all === 0 || this.#isUnpacking || percent < this.#reported + stepPercent) return;
    this.#reported = percent;
    this.#tell(`${Math.round(done / mb)} of ${Math.round(all / mb)} MB`);
  }

  tellWaiting(): void {
    this.#tell('its registry has not answered yet ("--pull never" goes without it)');
  }

  #tellUnpacking(): void {
    if (!this.#isUnpacking) this.#tell('unpacking');
    this.#isUnpacking = true;
  }

  #tell(text: string): void {
    this.#onProgress({ phase: 'image', text: `pulling ${this.#image}: ${text}` });
  }
}
