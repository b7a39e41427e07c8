import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import tar from 'tar-stream';

/**
 * A server that answers like Docker engines, as far as this program uses them. It keeps lists of containers, networks,
 * volumes and images and runs nothing. Its answers follow the published Docker Engine API, so that the behaviour of
 * engines that are not on this machine can be tested: refused versions, pulls, warnings, missing features.
 */
export interface EngineSettings {
  /** Newest and oldest supported version of the API. */
  apiMax: string;
  apiMin: string;
  /** Whether paths without a version are answered. `/_ping` always is. */
  isUnversionedAnswered: boolean;
  /** Accepts connections and answers nothing. */
  isSilent: boolean;
  /** Fields of `GET /info`. */
  info: Record<string, unknown>;
  /** Warnings when a container is created. */
  warnings: string[];
  /** Output of a pull, one line each. Without it no image can be pulled. */
  pull: ((image: string) => AsyncIterable<object> | Iterable<object>) | undefined;
  /** A request that the engine refuses. */
  refuse: ((asked: Asked) => Refusal | undefined) | undefined;
  /** Output of a container that ends by itself; containers without it keep running. */
  run: ((container: FakeContainer) => { output: string; exitCode: number } | undefined) | undefined;
  /** Exit code of a program that runs in a container. */
  execExitCode: number;
  /** Gets the other end of the connection to an attached container. */
  onAttached: ((socket: Socket) => void) | undefined;
}

export interface Refusal {
  status: number;
  message: string;
}

/** A received request. */
export interface Asked {
  method: string;
  /** Without the version. */
  path: string;
  /** Such as `1.44`; undefined for a path without one. */
  version: string | undefined;
  query: URLSearchParams;
  headers: IncomingHttpHeaders;
  body: Buffer;
}

export interface FakeContainer {
  id: string;
  name: string;
  state: 'created' | 'running' | 'exited';
  exitCode: number;
  output: string;
  config: { Image: string; Labels?: Record<string, string>; HostConfig?: Record<string, unknown> } & Record<
    string,
    unknown
  >;
  /** Names of its networks, with its gateway in each. */
  networks: Map<string, { Gateway: string }>;
}

interface Named {
  id: string;
  name: string;
  labels: Record<string, string>;
  options: Record<string, unknown>;
}

/** Docker 20.10, which supports every version since 1.12 and paths without one. */
export const engine20: Pick<EngineSettings, 'apiMax' | 'apiMin' | 'isUnversionedAnswered'> = {
  apiMax: '1.41',
  apiMin: '1.12',
  isUnversionedAnswered: true,
};

/** Docker 29.0 to 29.2, with the announced refusal of paths without a version. */
export const engine29: typeof engine20 = { apiMax: '1.52', apiMin: '1.44', isUnversionedAnswered: false };

const defaults: EngineSettings = {
  ...engine29,
  isSilent: false,
  info: { ID: 'imitation', OSType: 'linux', OperatingSystem: 'Test', SecurityOptions: [], CgroupDriver: 'systemd' },
  warnings: [],
  pull: undefined,
  refuse: undefined,
  run: undefined,
  execExitCode: 0,
  onAttached: undefined,
};

type Answer = { status: number; body?: unknown } | { lines: AsyncIterable<object> | Iterable<object> };
type Handler = (asked: Asked, ...parts: string[]) => Answer | Promise<Answer>;

const noSuch = (what: string, name: string): Answer => ({ status: 404, body: { message: `No such ${what}: ${name}` } });
const newId = (): string => randomBytes(32).toString('hex');
const idOf = (text: string): string => createHash('sha256').update(text).digest('hex');
const numberOf = (version: string): number => Number(version.split('.')[1]);
const withTag = (image: string): string => (/:[^/]+$/.test(image) ? image : `${image}:latest`);

export class EngineImitation {
  readonly settings: EngineSettings;
  readonly asked: Asked[] = [];
  readonly containers = new Map<string, FakeContainer>();
  readonly networks = new Map<string, Named>();
  readonly volumes = new Map<string, Named>();
  /** By their tags. */
  readonly images = new Map<string, Named>();
  readonly #sockets = new Set<Socket>();
  readonly #server = createServer((request, answer) => void this.#serve(request, answer));

  constructor(settings: Partial<EngineSettings> = {}) {
    this.settings = { ...defaults, ...settings };
    this.#server.on('connection', (socket: Socket) => {
      this.#sockets.add(socket);
      socket.once('close', () => this.#sockets.delete(socket));
    });
    this.#server.on('upgrade', (_request, socket: Socket) => {
      socket.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
      this.settings.onAttached?.(socket);
    });
  }

  /** Listens on a socket path or on a free port of this machine, and returns the address in the form of DOCKER_HOST. */
  async listen(path?: string): Promise<string> {
    if (path === undefined) this.#server.listen(0, '127.0.0.1');
    else this.#server.listen(path);
    await once(this.#server, 'listening');
    return path === undefined ? `tcp://127.0.0.1:${(this.#server.address() as AddressInfo).port}` : `unix://${path}`;
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  /** `base`: the tag of its base image. */
  addImage(tag: string, labels: Record<string, string> = {}, base = ''): void {
    const id = `sha256:${idOf(tag)}`;
    const below = (this.images.get(withTag(base))?.options['Layers'] ?? []) as string[];
    this.images.set(withTag(tag), { id, name: withTag(tag), labels, options: { Layers: [...below, id] } });
  }

  /** Names of everything except images. */
  get names(): string[] {
    return [...this.networks.values(), ...this.volumes.values(), ...this.containers.values()].map(({ name }) => name);
  }

  async #serve(request: IncomingMessage, answer: ServerResponse): Promise<void> {
    const url = new URL(request.url ?? '', 'http://engine');
    const [, version, path = ''] = /^(?:\/v(\d+\.\d+))?(\/.*)$/.exec(url.pathname) ?? [];
    const { method = '', headers } = request;
    const asked = { method, path, version, query: url.searchParams, headers, body: await buffer(request) };
    this.asked.push(asked);
    if (this.settings.isSilent) return;
    answer.setHeader('api-version', this.settings.apiMax);
    const given = await this.#answer(asked);
    if ('lines' in given) {
      answer.writeHead(200, { 'content-type': 'application/json' });
      answer.flushHeaders();
      for await (const line of given.lines) answer.write(`${JSON.stringify(line)}\r\n`);
      answer.end();
      return;
    }
    const { status, body } = given;
    answer.writeHead(status, { 'content-type': 'application/json' });
    answer.end(Buffer.isBuffer(body) ? body : body === undefined ? undefined : JSON.stringify(body));
  }

  async #answer(asked: Asked): Promise<Answer> {
    const { method, path, version } = asked;
    if (path === '/_ping') return { status: 200, body: Buffer.from('OK') };
    const refused = this.#refuseVersion(version) ?? this.settings.refuse?.(asked);
    if (refused !== undefined) return { status: refused.status, body: { message: refused.message } };
    for (const [pattern, handler] of this.#handlers) {
      const parts = new RegExp(`^${pattern}$`).exec(`${method} ${path}`);
      if (parts !== null) return handler(asked, ...parts.slice(1).map(decodeURIComponent));
    }
    return { status: 404, body: { message: 'page not found' } };
  }

  #refuseVersion(version: string | undefined): Refusal | undefined {
    const { apiMax, apiMin, isUnversionedAnswered } = this.settings;
    if (version === undefined) return isUnversionedAnswered ? undefined : { status: 404, message: 'page not found' };
    const refused = (how: string): Refusal => ({ status: 400, message: `client version ${version} is too ${how}` });
    if (numberOf(version) < numberOf(apiMin)) {
      return refused(`old. Minimum supported API version is ${apiMin}, please upgrade your client to a newer version`);
    }
    if (numberOf(version) > numberOf(apiMax)) return refused(`new. Maximum supported API version is ${apiMax}`);
    return undefined;
  }

  readonly #handlers: [pattern: string, handler: Handler][] = [
    [
      'GET /version',
      () => ({ status: 200, body: { ApiVersion: this.settings.apiMax, Os: 'linux', Arch: goArchitecture } }),
    ],
    ['GET /info', () => ({ status: 200, body: this.settings.info })],
    [
      'GET /containers/json',
      (asked) => ({ status: 200, body: this.#listContainers(filtersOf(asked), filtersOf(asked, 'ancestor')) }),
    ],
    ['POST /containers/create', (asked) => this.#create(asked)],
    [
      'GET /containers/([^/]+)/json',
      (_, id) => this.#withContainer(id, (one) => ({ status: 200, body: inspected(one, this.images) })),
    ],
    ['DELETE /containers/([^/]+)', (_, id) => this.#withContainer(id, (one) => this.#remove(this.containers, one.id))],
    ['POST /containers/([^/]+)/start', (_, id) => this.#withContainer(id, (one) => this.#start(one))],
    ['POST /containers/([^/]+)/stop', (_, id) => this.#withContainer(id, (one) => this.#stop(one))],
    [
      'POST /containers/([^/]+)/wait',
      (_, id) => this.#withContainer(id, ({ exitCode }) => ({ status: 200, body: { StatusCode: exitCode } })),
    ],
    [
      'GET /containers/([^/]+)/logs',
      (_, id) => this.#withContainer(id, ({ output }) => ({ status: 200, body: frame(output) })),
    ],
    ['PUT /containers/([^/]+)/archive', (_, id) => this.#withContainer(id, () => ({ status: 200 }))],
    ['POST /containers/([^/]+)/exec', () => ({ status: 201, body: { Id: newId() } })],
    ['POST /exec/[^/]+/start', () => ({ lines: [] })],
    ['GET /exec/[^/]+/json', () => ({ status: 200, body: { Running: false, ExitCode: this.settings.execExitCode } })],
    ['GET /networks', (asked) => ({ status: 200, body: listed(this.networks, filtersOf(asked)) })],
    ['POST /networks/create', (asked) => this.#createNetwork(asked)],
    ['POST /networks/([^/]+)/connect', (asked, name = '') => this.#connect(name, jsonOf(asked)['Container'] as string)],
    ['GET /networks/([^/]+)', (_, name = '') => this.#inspectNetwork(name)],
    ['DELETE /networks/([^/]+)', (_, name = '') => this.#remove(this.networks, name)],
    ['GET /volumes', (asked) => ({ status: 200, body: { Volumes: listed(this.volumes, filtersOf(asked)) } })],
    ['DELETE /volumes/([^/]+)', (_, name = '') => this.#remove(this.volumes, name)],
    ['GET /images/json', (asked) => ({ status: 200, body: listed(this.images, filtersOf(asked)) })],
    ['GET /images/(.+)/json', (_, name = '') => this.#inspectImage(name)],
    ['DELETE /images/(.+)', (_, name = '') => this.#removeImage(name)],
    ['POST /images/create', (asked) => this.#pull(asked)],
    ['POST /build', (asked) => this.#build(asked)],
  ];

  #withContainer(id: string | undefined, use: (container: FakeContainer) => Answer): Answer {
    const found = [...this.containers.values()].find(
      (one) => one.id === id || one.name === id || one.id.startsWith(id ?? ' '),
    );
    return found === undefined ? noSuch('container', id ?? '') : use(found);
  }

  #remove(things: Map<string, unknown>, id: string): Answer {
    return things.delete(id) ? { status: 204 } : noSuch('object', id);
  }

  #create(asked: Asked): Answer {
    const config = jsonOf(asked) as FakeContainer['config'];
    const name = asked.query.get('name') ?? newId().slice(0, 8);
    const other = [...this.containers.values()].find((one) => one.name === name);
    if (other !== undefined) {
      const message = `Conflict. The container name "/${name}" is already in use by container "${other.id}".`;
      return { status: 409, body: { message } };
    }
    if (!this.images.has(withTag(config.Image))) return noSuch('image', config.Image);
    const id = newId();
    const { NetworkMode = 'bridge', Mounts = [] } = (config.HostConfig ?? {}) as {
      NetworkMode?: string;
      Mounts?: Mount[];
    };
    const networks = new Map([[NetworkMode, { Gateway: '172.17.0.1' }]]);
    this.containers.set(id, { id, name, state: 'created', exitCode: 0, output: '', config, networks });
    for (const { Type, Source, VolumeOptions } of Mounts) {
      if (Type !== 'volume' || this.volumes.has(Source)) continue;
      this.volumes.set(Source, { id: Source, name: Source, labels: VolumeOptions?.Labels ?? {}, options: {} });
    }
    return { status: 201, body: { Id: id, Warnings: this.settings.warnings } };
  }

  #start(container: FakeContainer): Answer {
    const ended = this.settings.run?.(container);
    Object.assign(container, ended === undefined ? { state: 'running' } : { ...ended, state: 'exited' });
    return { status: 204 };
  }

  #stop(container: FakeContainer): Answer {
    if (container.state !== 'running') return { status: 304 };
    container.state = 'exited';
    return { status: 204 };
  }

  #listContainers(wanted: readonly string[], images: readonly string[]): object[] {
    const found = [...this.containers.values()].filter(
      ({ config }) => hasLabels(config.Labels ?? {}, wanted) && images.every((image) => image === config.Image),
    );
    return found.map(({ id, name, state, exitCode, config, networks }) => ({
      Id: id,
      Names: [`/${name}`],
      Image: config.Image,
      ImageID: this.images.get(withTag(config.Image))?.id,
      Labels: config.Labels ?? {},
      State: state,
      Status: state === 'exited' ? `Exited (${exitCode}) 1 second ago` : 'Up 1 second',
      NetworkSettings: { Networks: Object.fromEntries(networks) },
    }));
  }

  #createNetwork(asked: Asked): Answer {
    const {
      Name: name,
      Labels: labels,
      ...options
    } = jsonOf(asked) as { Name: string; Labels?: Record<string, string> };
    this.networks.set(name, { id: name, name, labels: labels ?? {}, options });
    return { status: 201, body: { Id: name, Warning: '' } };
  }

  #inspectNetwork(name: string): Answer {
    if (!this.networks.has(name)) return noSuch('network', name);
    const connected = [...this.containers.values()].filter(({ networks }) => networks.has(name));
    const Containers = Object.fromEntries(connected.map((one) => [one.id, { Name: one.name }]));
    return { status: 200, body: { Id: name, Name: name, Containers } };
  }

  #connect(name: string, container: string): Answer {
    if (!this.networks.has(name)) return noSuch('network', name);
    return this.#withContainer(container, ({ networks }) => {
      networks.set(name, { Gateway: '' });
      return { status: 200 };
    });
  }

  #inspectImage(name: string): Answer {
    const image = [...this.images.values()].find((one) => one.id === name) ?? this.images.get(withTag(name));
    if (image === undefined) return noSuch('image', name);
    return {
      status: 200,
      body: { Id: image.id, RepoTags: [image.name], Config: { Labels: image.labels }, RootFS: image.options },
    };
  }

  /** By its tag, only if no container uses it. */
  #removeImage(name: string): Answer {
    const tag = withTag(name);
    const user = [...this.containers.values()].find(({ config }) => withTag(config.Image) === tag);
    if (user !== undefined) {
      const message = `conflict: unable to remove repository reference "${name}" (must force) - container ${user.id.slice(0, 12)} is using its referenced image`;
      return { status: 409, body: { message } };
    }
    return this.images.delete(tag) ? { status: 200, body: [{ Untagged: tag }] } : noSuch('image', name);
  }

  #pull({ query }: Asked): Answer {
    const image = `${query.get('fromImage')}:${query.get('tag')}`;
    const lines = this.settings.pull?.(image);
    if (query.get('fromSrc') !== null) {
      this.addImage(`${query.get('repo')}:${query.get('tag')}`);
      return { lines: [{ status: `sha256:${idOf(image)}` }] };
    }
    if (lines === undefined) return { status: 500, body: { message: `no registry has ${image}` } };
    const add = (): void => this.addImage(image);
    return {
      lines: (async function* () {
        for await (const line of lines) {
          yield line;
          if ('errorDetail' in line) return;
        }
        add();
      })(),
    };
  }

  async #build({ query, body }: Asked): Promise<Answer> {
    const files: string[] = [];
    const unpack = tar.extract();
    unpack.end(body);
    for await (const entry of unpack) {
      files.push(entry.header.name);
      entry.resume();
    }
    if (!files.includes('Dockerfile')) return { status: 500, body: { message: 'Cannot locate specified Dockerfile' } };
    const given = (name: string) => JSON.parse(query.get(name) ?? '{}') as Record<string, string>;
    this.addImage(query.get('t') ?? '', given('labels'), given('buildargs')['BASE_IMAGE']);
    return { lines: [{ stream: 'Successfully built\n' }] };
  }
}

interface Mount {
  Type: string;
  Source: string;
  VolumeOptions?: { Labels?: Record<string, string> };
}

const goArchitecture = { x64: 'amd64' }[process.arch as string] ?? process.arch;
const jsonOf = ({ body }: Asked): Record<string, unknown> =>
  JSON.parse(body.toString('utf8')) as Record<string, unknown>;

/** The filter of a list: labels as `name` or `name=value`. */
const filtersOf = ({ query }: Asked, kind = 'label'): string[] =>
  (JSON.parse(query.get('filters') ?? '{}') as Record<string, string[]>)[kind] ?? [];

const hasLabels = (labels: Record<string, string>, wanted: readonly string[]): boolean =>
  wanted.every((one) => {
    const [, name = '', value] = /^([^=]*)(?:=(.*))?$/s.exec(one) ?? [];
    return name in labels && (value === undefined || labels[name] === value);
  });

const listed = (things: ReadonlyMap<string, Named>, wanted: readonly string[]): object[] =>
  [...things.values()]
    .filter(({ labels }) => hasLabels(labels, wanted))
    .map(({ id, name, labels, options: { Driver } }) => ({
      Id: id,
      Name: name,
      RepoTags: [name],
      Labels: labels,
      Driver,
    }));

const inspected = (container: FakeContainer, images: ReadonlyMap<string, Named>): object => ({
  Id: container.id,
  Name: `/${container.name}`,
  Image: images.get(withTag(container.config.Image))?.id,
  Config: container.config,
  HostConfig: container.config.HostConfig ?? {},
  State: { Running: container.state === 'running', ExitCode: container.exitCode, OOMKilled: false, Error: '' },
  NetworkSettings: { Networks: Object.fromEntries(container.networks) },
});

/** Output in the form in which the engine sends it from a container without a terminal. */
function frame(output: string): Buffer {
  const head = Buffer.from([1, 0, 0, 0, 0, 0, 0, 0]);
  head.writeUInt32BE(Buffer.byteLength(output), 4);
  return Buffer.concat([head, Buffer.from(output)]);
}
