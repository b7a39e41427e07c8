import { generateKeyPairSync } from 'node:crypto';
import { existsSync } from 'node:fs';
import { chmod, mkdir, readdir, readFile, rename, rm, rmdir, writeFile } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { generateKey } from '@libp2p/pnet';
import {
  checkClusterName,
  type EnginePlace,
  FleetError,
  type FleetHome,
  type HostSettings,
  type NodeKeys,
  type NodeSecrets,
} from '../../../docker/fleet.ts';
import { KeptPrograms, keptProgramsDirectory } from '../../../docker/upgrade/kept-programs.ts';
import { noteDefaults } from '../../migrations/cli/earlier-releases.ts';
import { accessHome } from './home-access.ts';
import {
  certificateFiles,
  forgetCertificate,
  memberFingerprintsFile,
  plainHttpFile,
  readCertificate,
} from './home-certificate.ts';
import { ignoreStateFolder, removeEmptyStateFolder, stateFolderName } from './ignore-files.ts';

/** Length of a libp2p pre-shared key file: two header lines and 32 bytes in base 16. */
const networkKeyBytes = '/key/swarm/psk/1.0.0/\n/base16/\n'.length + 64;

const files = {
  tokenPrivateKey: 'token-private.pem',
  tokenPublicKey: 'token-public.pem',
  networkKey: 'network.key',
};

/** The files in `secrets`. `nextPrivateKey` exists only during a rotation of the signing key. */
export const keyFiles = { ...files, joinKey: 'join.key', nextPrivateKey: 'token-private-next.pem' };

export const newSigningKey = (): { privateKey: string; publicKey: string } =>
  generateKeyPairSync('ed25519', {
    privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
    publicKeyEncoding: { type: 'spki', format: 'pem' },
  });

/** Writes a file atomically, and never readable by other users, not even for a moment. */
export async function writePrivately(path: string, content: string | Uint8Array): Promise<void> {
  await writeFile(`${path}.new`, content, { mode: 0o600, flush: true });
  await rename(`${path}.new`, path);
}

/** Facts about a cluster that are stored beside its secrets. */
export interface HomeNote {
  kind: 'docker' | 'processes';
  name: string;
  /** Whether all nodes have been members at one time. */
  founded?: boolean;
  /** The Docker engine that runs the cluster. */
  engine?: EnginePlace | undefined;
}

/** Content of `cluster.json`, which `up` writes with the keys and completes when there are nodes. */
interface StoredNote extends Partial<HomeNote> {
  /** Whether `up` made the keys, so that `down` removes them. */
  madeKeys: boolean;
}

/** The state directory of one cluster on the host. Its mode is 0700, and that of its files is 0600. */
export interface Home extends FleetHome {
  note(): Promise<HomeNote | undefined>;
  writeNote(note: HomeNote): Promise<void>;
  writeHostSettings(settings: HostSettings): Promise<void>;
  /** Stores the invitation with which the node of this host joins. */
  writeInvitation(text: string): Promise<void>;
  writeCertificate(pair: NonNullable<NodeSecrets['apiCertificate']>): Promise<void>;
  allowPlainHttp(isAllowed: boolean): Promise<void>;
  /** Removes the directory if it is empty. */
  tidy(): Promise<void>;
  /** Throws `FleetError` when some keys of a cluster exist, but not all. */
  checkKeys(): Promise<void>;
  /** Throws `FleetError` when there are keys that `up` did not make. */
  checkKeysAreOwn(): Promise<void>;
  /** `operator`: the keys are for nodes that are started by hand, so `up` and `down` leave them alone. */
  makeSecrets(owner?: 'up' | 'operator'): Promise<NodeKeys>;
  /** Makes a join key for a home that has the other keys and none. Returns whether it did. */
  addJoinKey(): Promise<boolean>;
  /** `file`: one of `keyFiles`. */
  readSecret(file: string): Promise<string | undefined>;
  writeSecret(file: string, content: string | Uint8Array): Promise<void>;
  removeSecret(file: string): Promise<void>;
  /** PEM (PKCS #8) of the key that signs tokens, if there is one. */
  tokenPrivateKey(): Promise<string | undefined>;
}

export interface HomeOptions {
  env?: Readonly<Record<string, string | undefined>>;
  cwd?: string;
}

/**
 * Returns the state directory of the cluster with that name: `.conclave/<name>` in the working directory, or `<name>`
 * in the directory that CONCLAVE_HOME names. Creates nothing. Throws `FleetError` for an invalid cluster name.
 */
export function homeDirectory(name: string, options?: HomeOptions): string {
  checkClusterName(name);
  return join(stateFolder(options), name);
}

/** The folder that has the state directories of all clusters. */
export const stateFolder = ({ env = process.env, cwd = process.cwd() }: HomeOptions = {}): string =>
  resolve(cwd, env['CONCLAVE_HOME'] || stateFolderName);

export const invitationFileOf = ({ directory }: FleetHome): string => join(directory, 'secrets', 'invitation');

export const journalFileOf = ({ directory }: FleetHome): string => join(directory, 'upgrade.json');

/** Opens the state directory, which is created with its first file. */
export function openHome(directory: string): Home {
  return new DirectoryHome(resolve(directory));
}

/**
 * Names the clusters whose state directories are beside this one, for users who left out `--name`. Empty if there is
 * none.
 */
export async function othersText({ directory }: Pick<Home, 'directory'>): Promise<string> {
  const names = await readdir(dirname(directory)).catch((): string[] => []);
  const isOther = (name: string): boolean =>
    name !== basename(directory) && existsSync(join(dirname(directory), name, 'cluster.json'));
  const others = names.filter(isOther).sort();
  return others.length === 0 ? '' : ` Other clusters here, for "--name": ${others.join(', ')}.`;
}

class DirectoryHome implements Home {
  readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  async hostSettings(): Promise<HostSettings> {
    const text = (await this.#read(this.#hostPath))?.toString('utf8') ?? '{}';
    try {
      return JSON.parse(text) as HostSettings;
    } catch {
      throw new FleetError(`${this.#hostPath} is damaged. Nothing was changed. Restore or remove it.`);
    }
  }

  writeHostSettings(settings: HostSettings): Promise<void> {
    return this.#write(this.#hostPath, `${JSON.stringify(settings)}\n`);
  }

  writeInvitation(text: string): Promise<void> {
    return this.#write(invitationFileOf(this), `${text}\n`);
  }

  async writeCertificate({ cert, key }: NonNullable<NodeSecrets['apiCertificate']>): Promise<void> {
    const paths = certificateFiles(this.directory);
    await this.#write(paths.key, key);
    await this.#write(paths.cert, cert);
  }

  async allowsPlainHttp(): Promise<boolean> {
    return (await this.#read(plainHttpFile(this.directory))) !== undefined;
  }

  allowPlainHttp(isAllowed: boolean): Promise<void> {
    const file = plainHttpFile(this.directory);
    return isAllowed ? this.#write(file, '') : accessHome(this.directory, () => rm(file, { force: true }));
  }

  get #hostPath(): string {
    return join(this.directory, 'host.json');
  }

  async secrets(): Promise<NodeSecrets | undefined> {
    const apiCertificate = await readCertificate(this.directory);
    // A joined node has its keys in its data directory, and needs the invitation only once.
    if ((await this.hostSettings()).nodeName !== undefined)
      return { invitation: await this.#read(invitationFileOf(this)), apiCertificate };
    const networkKey = await this.#read(this.#secret(files.networkKey));
    const tokenPublicKey = await this.#read(this.#secret(files.tokenPublicKey));
    const joinKey = await this.#read(this.#secret(keyFiles.joinKey));
    if (networkKey !== undefined && tokenPublicKey !== undefined)
      return { networkKey, tokenPublicKey, joinKey, apiCertificate };
    await this.checkKeys();
    return undefined;
  }

  async checkKeys(): Promise<void> {
    const found = await this.#secretsFound();
    const missing = Object.values(files).filter((file) => !found.includes(file));
    if (found.length === 0 || missing.length === 0) return;
    throw new FleetError(
      `${this.#secret('')} has keys of a cluster (${found.join(', ')}), but not all: ${missing.join(', ')} ` +
        `${missing.length === 1 ? 'is' : 'are'} missing. Nothing was changed. Restore what is missing, or choose another cluster name ` +
        'with "--name". If no cluster needs these keys, remove that directory: "conclave up" makes new ones then.',
    );
  }

  async checkKeysAreOwn(): Promise<void> {
    const stored = await this.#stored();
    if ((await this.#secretsFound()).length === 0 || stored?.madeKeys) return;
    throw new FleetError(
      `${this.#secret('')} has keys that "conclave up" did not make: a new cluster would share them with their owner, ` +
        'and a rotation would write over them. Nothing was changed. Choose another cluster name with "--name", or run this ' +
        'in another directory.',
    );
  }

  async #secretsFound(): Promise<string[]> {
    const there = await readdir(this.#secret('')).catch((): string[] => []);
    return Object.values(files).filter((file) => there.includes(file));
  }

  async makeSecrets(owner: 'up' | 'operator' = 'up'): Promise<NodeKeys> {
    const { privateKey, publicKey } = newSigningKey();
    const networkKey = new Uint8Array(networkKeyBytes);
    generateKey(networkKey);
    // Comes first: a command that is killed here must not leave keys of unknown origin.
    await this.#writeStored({ ...(await this.#stored()), madeKeys: owner === 'up' });
    await this.#write(this.#secret(files.tokenPrivateKey), privateKey);
    await this.#write(this.#secret(files.tokenPublicKey), publicKey);
    const joinKey = Buffer.from(newSigningKey().privateKey);
    await this.#write(this.#secret(keyFiles.joinKey), joinKey);
    await this.#write(this.#secret(files.networkKey), networkKey);
    return {
      networkKey,
      joinKey,
      tokenPublicKey: Buffer.from(publicKey),
      apiCertificate: await readCertificate(this.directory),
    };
  }

  async addJoinKey(): Promise<boolean> {
    const has = async (file: string): Promise<boolean> => (await this.readSecret(file)) !== undefined;
    if (!(await has(files.networkKey)) || (await has(keyFiles.joinKey))) return false;
    await this.writeSecret(keyFiles.joinKey, newSigningKey().privateKey);
    return true;
  }

  tokenPrivateKey(): Promise<string | undefined> {
    return this.readSecret(files.tokenPrivateKey);
  }

  async readSecret(file: string): Promise<string | undefined> {
    return (await this.#read(this.#secret(file)))?.toString('utf8');
  }

  writeSecret(file: string, content: string | Uint8Array): Promise<void> {
    return this.#write(this.#secret(file), content);
  }

  removeSecret(file: string): Promise<void> {
    return accessHome(this.directory, () => rm(this.#secret(file), { force: true }));
  }

  async note(): Promise<HomeNote | undefined> {
    const { kind, name, founded = false, engine } = (await this.#stored()) ?? {};
    const isOne = (kind === 'docker' || kind === 'processes') && typeof name === 'string';
    return isOne ? { kind, name, founded, engine } : undefined;
  }

  async writeNote(note: HomeNote): Promise<void> {
    const stored = await this.#stored();
    await this.#writeStored({ ...note, madeKeys: stored?.madeKeys ?? false });
  }

  async #stored(): Promise<StoredNote | undefined> {
    const text = await this.#read(this.#notePath);
    if (text === undefined) return undefined;
    try {
      return { ...noteDefaults, ...JSON.parse(text.toString('utf8')) };
    } catch {
      return noteDefaults;
    }
  }

  #writeStored(note: StoredNote): Promise<void> {
    return this.#write(this.#notePath, `${JSON.stringify(note)}\n`);
  }

  get #notePath(): string {
    return join(this.directory, 'cluster.json');
  }

  forget(): Promise<void> {
    return accessHome(this.directory, () => this.#forget());
  }

  async #forget(): Promise<void> {
    const nodes = join(this.directory, 'nodes');
    const ofNodes = (await readdir(nodes).catch((): string[] => [])).filter((name) => /^node-\d+$/.test(name));
    const stored = await this.#stored();
    const keys = stored?.madeKeys ? Object.values(keyFiles) : [];
    const own = [
      ...keys.map((file) => this.#secret(file)),
      ...ofNodes.map((name) => join(nodes, name)),
      invitationFileOf(this),
      journalFileOf(this),
      plainHttpFile(this.directory),
      memberFingerprintsFile(this.directory),
      this.#hostPath,
      this.#notePath,
    ];
    // A command that was killed may have left the temporary file of a write.
    for (const path of own.flatMap((one) => [one, `${one}.new`])) await rm(path, { recursive: true, force: true });
    // Nodes that were started by hand keep their certificate, like their keys.
    if ((await this.tokenPrivateKey()) === undefined) await forgetCertificate(this.directory);
    await new KeptPrograms(this.directory).keepOnly([]);
    // CONCLAVE_HOME may name a directory that contains other files as well.
    for (const directory of [this.#secret(''), nodes, keptProgramsDirectory(this.directory)])
      await removeIfEmpty(directory);
    await this.tidy();
  }

  async tidy(): Promise<void> {
    await removeIfEmpty(this.directory);
    await removeEmptyStateFolder(dirname(this.directory));
  }

  #secret(file: string): string {
    return join(this.directory, 'secrets', file);
  }

  #read(path: string): Promise<Buffer | undefined> {
    return accessHome(this.directory, () =>
      readFile(path).catch((error: NodeJS.ErrnoException) => {
        if (error.code === 'ENOENT') return undefined;
        throw error;
      }),
    );
  }

  #write(path: string, content: string | Uint8Array): Promise<void> {
    return accessHome(this.directory, async () => {
      await mkdir(dirname(path), { recursive: true, mode: 0o700 });
      await chmod(this.directory, 0o700);
      await ignoreStateFolder(dirname(this.directory));
      await writePrivately(path, content);
    });
  }
}

async function removeIfEmpty(directory: string): Promise<void> {
  const entries = await readdir(directory).catch(() => undefined);
  if (entries?.length === 0) await rmdir(directory).catch(() => {});
}
