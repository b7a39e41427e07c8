import { writeFile } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import tar from 'tar-stream';
import { allAddresses } from '../agent-programs.ts';
import { nodeMajorOf } from '../base-image.ts';
import { labels } from '../container.ts';
import { type Engine, engineStatus } from '../engine.ts';
import {
  FleetError,
  type FleetHome,
  type FleetNode,
  findNode,
  type NodeSecrets,
  type OnProgress,
  type Replacer,
} from '../fleet.ts';
import { ensureImage, type ImageSource } from '../image.ts';
import {
  agentVariablesName,
  backupSecretsName,
  extraCaName,
  given,
  otlpHeadersNames,
  settingNames,
  webhookSecretName,
} from '../node-settings.ts';
import { inParallel } from '../parallel.ts';
import { buildOf, type Program } from '../program.ts';
import { siteAddressName } from '../site-port.ts';
import { KeptPrograms } from './kept-programs.ts';
import type { AgentPrograms, ContainerSetup, GivenSettings, NodeSetup, UserSecret } from './node-setup.ts';

const programInImage = '/opt/conclave';
const inFlightMax = 8;

/** The user's secrets: the variable that names the file in a container, and the one that `up` reads. */
const secretVariables: Record<UserSecret, { inNode: string; ofUser: string }> = {
  agentVariables: { inNode: agentVariablesName, ofUser: agentVariablesName },
  otlpHeaders: { inNode: 'CONCLAVE_OTLP_HEADERS_FILE', ofUser: otlpHeadersNames[0] ?? '' },
  webhookSecret: { inNode: webhookSecretName, ofUser: webhookSecretName },
  backupSecrets: { inNode: backupSecretsName, ofUser: backupSecretsName },
  siteProxy: { inNode: 'CONCLAVE_SITE_PROXY_FILE', ofUser: 'HTTPS_PROXY' },
  extraCa: { inNode: extraCaName, ofUser: extraCaName },
};
const userSecrets = Object.keys(secretVariables) as UserSecret[];

type UserSecrets = Pick<NodeSecrets, UserSecret>;
type Variables = Readonly<Record<string, string | undefined>>;

/** A node's container as it is to be made anew. */
export interface Remade extends NodeSetup {
  image: string;
  container: ContainerSetup;
  secrets: UserSecrets;
  /** Whether the cluster's keys in the volume stay as they are. */
  keepsKeys?: boolean;
}

/** What the replacer needs of its fleet. */
export interface ContainerHost {
  engine: Engine;
  options: ImageSource & { home: FleetHome; programs?: AgentPrograms | undefined };
  list(): Promise<FleetNode[]>;
  givenSecrets(): Promise<UserSecrets>;
  /** Makes all checks for the new container, and returns the function that puts it in the place of the present one. */
  plan(node: Remade): Promise<() => Promise<void>>;
}

interface ImageFacts extends Pick<NodeSetup, 'build' | 'formats'> {
  base: string | undefined;
}

/** Reads the setup of a node from its container, which is the only record of it. */
export class ContainerReplacer implements Replacer {
  readonly #host: ContainerHost;
  readonly #kept: KeptPrograms;
  /** By the id of the image. There are at most as many as nodes and upgrades. */
  readonly #images = new Map<string, Promise<ImageFacts>>();

  constructor(host: ContainerHost) {
    this.#host = host;
    this.#kept = new KeptPrograms(host.options.home.directory);
  }

  async given(): Promise<GivenSettings> {
    const { programs = {}, base } = this.#host.options;
    const files = await this.#host.givenSecrets();
    const secrets = userSecrets.flatMap((key): [UserSecret, string | undefined][] => {
      if (files[key] !== undefined) return [[key, base64Of(files[key])]];
      return process.env[secretVariables[key].ofUser] === '' ? [[key, undefined]] : [];
    });
    return { programs, settings: given(settingNames), container: { base, secrets: Object.fromEntries(secrets) } };
  }

  async setups(): Promise<NodeSetup[]> {
    const nodes = await this.#host.list();
    if (nodes.length === 0) return [];
    const { container } = await this.given();
    return inParallel(nodes, inFlightMax, (node) => this.#setupOf(node, container));
  }

  async #setupOf(
    { name, number, handle, admin }: FleetNode,
    wanted: GivenSettings['container'],
  ): Promise<Required<NodeSetup>> {
    const { Config, Image } = await this.#host.engine.getContainer(handle).inspect();
    const variables: Variables = Object.fromEntries(Config.Env.map((line) => line.split(/=(.*)/s).slice(0, 2)));
    if (!this.#images.has(Image)) this.#images.set(Image, this.#readImage(Image, handle));
    const { build, formats, base } = await (this.#images.get(Image) as Promise<ImageFacts>);
    const secrets: ContainerSetup['secrets'] = {};
    for (const key of userSecrets) {
      const path = variables[secretVariables[key].inNode];
      const bytes = path === undefined ? undefined : await this.#readFile(handle, path);
      if (bytes !== undefined) secrets[key] = base64Of(bytes);
    }
    const wantedSecrets = { ...secrets, ...wanted?.secrets };
    const otherSecrets = userSecrets.filter((key) => wantedSecrets[key] !== secrets[key]);
    const lacksBase = wanted?.base !== undefined && !(await this.#isBuiltOn(Image, wanted.base));
    const [expect = 0, portFirst = 0] = [labels.expect, labels.portFirst].map((label) => Number(Config.Labels[label]));
    const settings = settingNames.flatMap((one) => (variables[one] === undefined ? [] : [[one, variables[one]]]));
    return {
      name,
      number,
      build,
      formats,
      programs: programsIn(variables),
      settings: Object.fromEntries(settings),
      https: admin.startsWith('https:'),
      lacking: [...(lacksBase ? ['--base'] : []), ...otherSecrets.map((key) => secretVariables[key].ofUser)],
      container: { base, nodeMajor: nodeMajorOf(base, variables['NODE_VERSION']), secrets, expect, portFirst },
    };
  }

  async #readImage(image: string, container: string): Promise<ImageFacts> {
    const note = await this.#readFile(container, `${programInImage}/build.json`);
    const { hash, formats } = JSON.parse(note?.toString('utf8') ?? '{}') as Partial<Program>;
    // Without the history, only a replacement fails, and asks for a base.
    const steps = (await this.#host.engine
      .getImage(image)
      .history()
      .catch(() => [])) as HistoryStep[];
    // The build becomes the name of a directory, and the engine may be another machine's.
    return {
      build: /^[0-9a-f]{12,}$/.test(hash ?? '') ? buildOf(hash as string) : undefined,
      formats,
      base: baseIn(steps),
    };
  }

  async #isBuiltOn(image: string, base: string): Promise<boolean> {
    const layersOf = async (name: string) => (await this.#host.engine.getImage(name).inspect()).RootFS.Layers ?? [];
    const [own, wanted] = await Promise.all([image, base].map((name) => layersOf(name).catch(() => undefined)));
    return wanted?.every((layer, index) => layer === own?.[index]) === true;
  }

  /** Returns undefined if the container has no such file. */
  async #readFile(container: string, path: string): Promise<Buffer | undefined> {
    let found: Buffer | undefined;
    try {
      await this.#eachFile(container, path, async (_name, bytes) => {
        found = bytes;
      });
    } catch (error) {
      if (engineStatus(error) !== 404) throw error;
    }
    return found;
  }

  async #eachFile(container: string, path: string, use: (name: string, bytes: Buffer) => Promise<void>): Promise<void> {
    const archive = await this.#host.engine.getContainer(container).getArchive({ path });
    const files = tar.extract();
    const read = async (): Promise<void> => {
      for await (const entry of files) {
        const bytes = await buffer(entry);
        if (entry.header.type === 'file') await use(entry.header.name, bytes);
      }
    };
    await Promise.all([read(), pipeline(archive, files as unknown as NodeJS.WritableStream)]);
  }

  async keepProgram(node: string): Promise<void> {
    const found = findNode(await this.#host.list(), node);
    const { build } = await this.#setupOf(found, undefined);
    if (build === undefined) return;
    await this.#kept.add(build, (placeOf) =>
      this.#eachFile(found.handle, programInImage, async (name, bytes) => {
        const [, ...parts] = name.split('/');
        // The engine may be another machine's, and must not choose where this one writes.
        if (parts.every((part) => /^\w[\w.@-]*$/.test(part))) await writeFile(await placeOf(parts.join('/')), bytes);
      }),
    );
  }

  async prepare(setup: NodeSetup, onProgress: OnProgress, signal?: AbortSignal): Promise<void> {
    await this.#plan(setup, onProgress, signal);
  }

  async replace(setup: NodeSetup): Promise<void> {
    await (await this.#plan(setup, () => {}))();
  }

  /**
   * Starts a node in a new container with the image and the settings of its present one. The node gets no newer keys,
   * since it may have been removed from the cluster while it was down.
   */
  async recreate(node: FleetNode): Promise<void> {
    const { container, ...setup } = await this.#setupOf(node, undefined);
    const { Image: image } = (await this.#host.engine.getContainer(node.handle).inspect()).Config;
    await (await this.#host.plan({ ...setup, container, image, secrets: secretsOf(container), keepsKeys: true }))();
  }

  async #plan(setup: NodeSetup, onProgress: OnProgress, signal?: AbortSignal) {
    const { name, build, container } = setup;
    if (build === undefined || container?.base === undefined) {
      throw new FleetError(
        `The engine no longer knows which image that of ${name} was built on. No node was replaced. Name one with "--base".`,
      );
    }
    const { engine, options } = this.#host;
    const source = { ...options, distDirectory: this.#kept.directoryOf(build), base: container.base };
    const image = await ensureImage(engine, source, onProgress, signal);
    return this.#host.plan({ ...setup, container, image, secrets: secretsOf(container) });
  }
}

function secretsOf({ secrets }: ContainerSetup): UserSecrets {
  const files: Partial<Record<UserSecret, Buffer>> = Object.fromEntries(
    userSecrets.map((key) => [key, bytesOf(secrets[key])]),
  );
  return { ...files, otlpHeaders: files.otlpHeaders?.toString('utf8') };
}

const base64Of = (content: string | Uint8Array): string => Buffer.from(content).toString('base64');
const bytesOf = (base64: string | undefined): Buffer | undefined =>
  base64 === undefined ? undefined : Buffer.from(base64, 'base64');

/** One instruction of an image's build. The engine lists the last one first. */
export interface HistoryStep {
  Id: string;
  CreatedBy: string;
  Tags: string[] | null;
}

/** Finds the image below the first instruction of docker/Dockerfile: by its name, or by its id if it has lost that. */
export function baseIn(steps: readonly HistoryStep[]): string | undefined {
  const first = steps.findIndex(({ CreatedBy }) => CreatedBy.includes('/data/build.json'));
  const base = first === -1 ? undefined : steps[first + 1];
  return base?.Tags?.[0] ?? (base?.Id.startsWith('sha256:') ? base.Id : undefined);
}

/** The options of `up` that led to these variables of a container. */
function programsIn(variables: Variables): AgentPrograms {
  const listOf = (name: string): string[] | undefined => (variables[name] ? variables[name].split(',') : undefined);
  return {
    interpreters: listOf('CONCLAVE_INTERPRETERS'),
    containers: listOf('CONCLAVE_CONTAINER_IMAGES'),
    discover: listOf('CONCLAVE_DISCOVERY_NETWORKS'),
    siteAddress: variables[siteAddressName],
    earlierApi: variables['CONCLAVE_EARLIER_API'] === 'on' || undefined,
    // Inside its container a node always listens on all addresses, so the published port decides who reaches it.
    expose: variables['CONCLAVE_ADMIN_PUBLISHED_ON'] === allAddresses || undefined,
  };
}
