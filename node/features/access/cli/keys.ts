import { createHash } from 'node:crypto';
import { mkdir, readFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Argument, type Command, InvalidArgumentError } from 'commander';
import { FleetError } from '../../../../docker/fleet.ts';
import type { Client } from '../../../cli/client/client.ts';
import type { Globals, Session } from '../../../cli/client/session.ts';
import { makeCertificate } from '../../../cli/commands/https.ts';
import {
  type Home,
  homeDirectory,
  keyFiles,
  newSigningKey,
  openHome,
  writePrivately,
} from '../../../cli/local-cluster/home.ts';
import { certificateFiles, isMadeHere, trustHome } from '../../../cli/local-cluster/home-certificate.ts';
import { claimHome } from '../../../cli/local-cluster/home-claim.ts';
import { areNewest, keepNetworkKey, publicHalfOf } from '../../../cli/local-cluster/home-keys.ts';
import { signToken } from '../../../cli/local-cluster/token.ts';
import { defaultCommand } from '../../../cli/options/default-command.ts';
import { shortId } from '../../../cli/output/cluster-table.ts';
import { print, tableOf } from '../../../cli/output/output.ts';
import type { KeyFilesAnswer, KeysAnswer } from '../../../features/access/http.ts';
import type { KeyKind, signingKeysMax } from '../../../kernel/model/keys.ts';

const pollMs = 50;
const timedOut = 124;

const keysMax: typeof signingKeysMax = 4;

/** Changes the keys of a cluster, and keeps the files in the operator's home in step. Every step can be repeated. */
class KeyChanges {
  #client: Client;
  readonly #home: Home;
  readonly #withinMs: number;

  /** `withinMs`: time for the living members to confirm a change. */
  constructor(client: Client, home: Home, withinMs: number) {
    this.#client = client;
    this.#home = home;
    this.#withinMs = withinMs;
  }

  view(): Promise<KeysAnswer> {
    return this.#client.get('/keys');
  }

  /** The key files with the newest network key. */
  async files(): Promise<KeyFilesAnswer> {
    const deadline = performance.now() + this.#withinMs;
    for (;;) {
      const keys = await this.view();
      const files = await this.#client.get<KeyFilesAnswer>('/keys/files');
      if (areNewest(files, keys)) return files;
      if (performance.now() > deadline) throw late(`${await this.#client.address()} does not have the newest key yet`);
      await delay(pollMs);
    }
  }

  /** Throws `FleetError` if the home has the signing key of another cluster. Call it before the first change. */
  async checkHome(): Promise<void> {
    if ((await this.#home.tokenPrivateKey()) === undefined || (await this.#isHomeOfCluster())) return;
    throw new FleetError(
      `The state directory ${this.#home.directory} has a signing key that this cluster does not accept, and would be ` +
        'written over. Nothing was changed. Choose a directory for this cluster with "--name".',
    );
  }

  async #isHomeOfCluster(): Promise<boolean> {
    const known = (await this.view()).signing.map(({ public_key: key }) => key);
    const own = [await this.#home.tokenPrivateKey(), await this.#home.readSecret(keyFiles.nextPrivateKey)];
    return own.some((pem) => pem !== undefined && known.includes(publicHalfOf(pem)));
  }

  async rotate(kind: KeyKind): Promise<void> {
    if (kind === 'signing') return this.#rotateSigningKey();
    await this.#client.post('/keys/rotate', { kind });
    await this.#confirmed();
    if (await this.#isHomeOfCluster()) await keepNetworkKey(this.#home, await this.files());
  }

  /** No node needs the key that ends, so an interrupted change is simply repeated with another key. */
  async replaceJoinKey(): Promise<void> {
    const { privateKey } = newSigningKey();
    await this.#client.post('/keys/rotate', { kind: 'join', public_key: publicHalfOf(privateKey) });
    await this.#home.writeSecret(keyFiles.joinKey, privateKey);
  }

  /** The home's join key, if the cluster accepts it. */
  async joinKey(): Promise<string | undefined> {
    const own = await this.#home.readSecret(keyFiles.joinKey);
    return own !== undefined && publicHalfOf(own) === (await this.view()).join?.public_key ? own : undefined;
  }

  /** The private key is on disk before the cluster hears of it, and signs only when every living member accepts it. */
  async #rotateSigningKey(): Promise<void> {
    const next = (await this.#home.readSecret(keyFiles.nextPrivateKey)) ?? newSigningKey().privateKey;
    await this.#home.writeSecret(keyFiles.nextPrivateKey, next);
    if (!isListed(next, await this.view()))
      await this.#client.post('/keys/rotate', { kind: 'signing', public_key: publicHalfOf(next) });
    await this.#switchTo(next);
  }

  async #switchTo(next: string): Promise<void> {
    await this.#confirmed();
    await this.keepFiles();
    await this.#home.writeSecret(keyFiles.tokenPrivateKey, next);
    await this.#home.removeSecret(keyFiles.nextPrivateKey);
    this.#client = this.#client.withToken(await signToken(this.#home));
  }

  /** Writes the two files of the nodes to the home. */
  async keepFiles(): Promise<void> {
    const files = await this.files();
    if (files.network_key !== null)
      await this.#home.writeSecret(keyFiles.networkKey, Buffer.from(files.network_key, 'base64'));
    await this.#home.writeSecret(keyFiles.tokenPublicKey, files.token_public_keys);
  }

  async retire(kind: KeyKind): Promise<void> {
    if (kind === 'signing') await this.#signWithNewest();
    await this.#client.post('/keys/retire', { kind });
    await this.#confirmed();
    if (kind === 'signing') await this.keepFiles();
  }

  /** Completes an interrupted rotation. Without the newest key, the operator would retire their own access. */
  async #signWithNewest(): Promise<void> {
    const keys = await this.view();
    const next = await this.#home.readSecret(keyFiles.nextPrivateKey);
    if (next !== undefined && isListed(next, keys)) await this.#switchTo(next);
    const own = await this.#home.tokenPrivateKey();
    const listed =
      own === undefined ? undefined : keys.signing.find(({ public_key: key }) => key === publicHalfOf(own));
    // The cluster spares a key that replaces a lost one. While the list is full, no rotation can make that key's successor.
    const makesRoom = listed?.generation === 0 && keys.signing.length >= keysMax;
    if (listed === undefined || (listed !== keys.signing.at(-1) && !makesRoom)) {
      throw new FleetError(
        `The newest signing key is not in ${this.#home.directory}, so no token from here would be valid afterwards. ` +
          'Nothing was changed. Run this where the key was rotated, or "conclave keys rotate signing --retire" here.',
      );
    }
    this.#client = this.#client.withToken(await signToken(this.#home));
  }

  /** Waits until every living member has the last change on its disk. */
  async #confirmed(): Promise<void> {
    const deadline = performance.now() + this.#withinMs;
    for (;;) {
      const { behind, network_key_due: due } = await this.view();
      const names = behind.filter(({ alive }) => alive).map(({ name }) => name);
      if (due === null && names.length === 0) return;
      if (performance.now() > deadline)
        throw late(
          due === null ? `The change is decided, but not confirmed by ${names.join(', ')}` : 'No key was made',
        );
      await delay(pollMs);
    }
  }
}

const isListed = (privatePem: string, { signing }: KeysAnswer): boolean =>
  signing.some(({ public_key: key }) => key === publicHalfOf(privatePem));

const late = (what: string): FleetError =>
  new FleetError(`${what}. The files here are unchanged. See "conclave status", and run this command again.`, timedOut);

const kinds: readonly KeyKind[] = ['network', 'signing'];
const timeoutSDefault = 15;
const namesShownMax = 10;

const madeText = (madeMs: number | null): string =>
  madeMs === null ? 'from a file' : `${new Date(madeMs).toISOString().slice(0, 16)}Z`;

function keysText(keys: KeysAnswer): string {
  const rows = kinds.flatMap((kind) =>
    keys[kind].toReversed().map(({ generation, made_ms: madeMs }, age) => {
      const names = keys.behind
        .filter(({ lacks }) => age === 0 && lacks.includes(kind))
        .map(({ id, name, alive }) => (alive ? name : `${name} (${shortId(id)}, away)`));
      const more = names.length > namesShownMax ? ` and ${names.length - namesShownMax} more` : '';
      const lacking = names.slice(0, namesShownMax).join(', ') + more || '-';
      return [kind, String(generation || '-'), madeText(madeMs), age === 0 ? 'newest' : 'accepted', lacking];
    }),
  );
  if (keys.join !== null) rows.push(['join', String(keys.join.generation), madeText(keys.join.made_ms), 'newest', '-']);
  const notes = [
    keys.join === null && keys.network.length > 0 && 'Only invitations admit nodes until "conclave keys rotate join".',
    keys.network.length === 0 && 'The cluster has no network key: any program on its machine may connect.',
    keys.network_key_due !== null && `The network key is about to be replaced: ${keys.network_key_due}.`,
    keys.network.length > 1 && 'Older network keys are retired when every member has the newest.',
    keys.signing.length > 1 && 'Tokens of older signing keys are valid until "conclave keys retire signing".',
  ];
  return [tableOf(['KEY', 'GENERATION', 'MADE', 'STATE', 'LACKED BY'], rows), ...notes.filter(Boolean)].join('\n');
}

const homeOf = ({ name }: Globals): Home => openHome(homeDirectory(name));

function printFiles(session: Session, directory: string, { hasNetworkKey = true, hasJoinKey = true } = {}): void {
  printVariables(session, {
    ...(hasNetworkKey && { CONCLAVE_NETWORK_KEY_FILE: join(directory, keyFiles.networkKey) }),
    CONCLAVE_TOKEN_PUBLIC_KEY_FILE: join(directory, keyFiles.tokenPublicKey),
    ...(hasJoinKey && { CONCLAVE_JOIN_KEY_FILE: join(directory, keyFiles.joinKey) }),
  });
}

function printVariables(session: Session, variables: Record<string, string>): void {
  const lines = Object.entries(variables).map(([name, file]) => `${name}=${file}`);
  print(session.console, session.globals.json, variables, () => lines.join('\n'));
}

async function make(home: Home): Promise<void> {
  if (await home.addJoinKey()) return;
  const found = await Promise.all(Object.values(keyFiles).map((file) => home.readSecret(file)));
  if (found.some((text) => text !== undefined)) {
    throw new FleetError(
      `The state directory ${home.directory} has keys already. Nothing was changed. Choose another cluster name with ` +
        '"--name"; "conclave keys rotate" changes the keys of a running cluster.',
    );
  }
  await home.makeSecrets('operator');
}

/** Writes the files of a node. Throws `FleetError` if the directory has the network key of another cluster. */
async function exportTo(directory: string, files: KeyFilesAnswer, joinKey: string | undefined): Promise<void> {
  const file = join(directory, keyFiles.networkKey);
  const there = await readFile(file).catch(() => undefined);
  const isOwn = (key: Buffer): boolean =>
    key.includes(files.origin) || createHash('sha256').update(key).digest('hex') === files.origin;
  if (there !== undefined && !isOwn(there))
    throw new FleetError(`${file} is not a key of this cluster. Nothing was changed. Choose another directory.`);
  try {
    await mkdir(directory, { recursive: true, mode: 0o700 });
    if (files.network_key !== null) await writePrivately(file, Buffer.from(files.network_key, 'base64'));
    await writePrivately(join(directory, keyFiles.tokenPublicKey), files.token_public_keys);
    if (joinKey !== undefined) await writePrivately(join(directory, keyFiles.joinKey), joinKey);
  } catch (error) {
    throw new FleetError(`${directory} cannot be written: ${(error as Error).message}. Choose another directory.`);
  }
}

const rotateHelp = `
The command returns when every living member has the new keys, and is safe to
repeat. The new signing key replaces the one in this state directory. So does a
new join key, which only new nodes need; the old one ends at once.

Examples:
  conclave keys rotate
  conclave keys rotate signing --retire   # the signing key was stolen
  conclave keys rotate join`;

const retireHelp = `
Tokens of a retired signing key are refused. Older network keys are retired by
themselves when every member has the newest; after this command, a node that is
away needs the files of "conclave keys export".

Example:
  conclave keys retire signing`;

const makeHelp = `
Give the nodes the three files that the command prints. The private signing key
stays in the state directory, where commands with --admin find it. A directory
that lacks only the join key gets one.

Example:
  conclave keys make --name production`;

/** Runs a command that changes the home, which no other command may do meanwhile. */
function withChanges(session: Session, work: (changes: KeyChanges, home: Home) => Promise<void>): Promise<void> {
  return session.withClient(async (client, globals) => {
    const home = homeOf(globals);
    await using _claim = await claimHome(home);
    await work(new KeyChanges(client, home, (globals.timeout ?? timeoutSDefault) * 1_000), home);
  });
}

export function registerKeys(program: Command, session: Session): void {
  const show = (keys: KeysAnswer): void => print(session.console, session.globals.json, keys, () => keysText(keys));
  const keys = program.command('keys').description('show, make, rotate or retire the network, signing and join keys');
  defaultCommand(keys, 'list')
    .description('show the generations, and the nodes that lack the newest')
    .addHelpText('after', '\nExample:\n  conclave keys list')
    .action(() => session.withClient(async (client) => show(await client.get('/keys'))));
  keys
    .command('rotate')
    .addArgument(new Argument('[key]', 'the key to change (default: network and signing)').choices([...kinds, 'join']))
    .description('change keys in the running cluster')
    .option('--retire', 'retire the older generations at once')
    .addHelpText('after', rotateHelp)
    .action((kind: KeyKind | 'join' | undefined, { retire }: { retire?: boolean }) =>
      withChanges(session, async (changes) => {
        const { network } = await changes.view();
        const chosen = kind === undefined ? kinds.filter((one) => one === 'signing' || network.length > 0) : [kind];
        if (kind !== 'network') await changes.checkHome();
        for (const one of chosen) {
          await (one === 'join' ? changes.replaceJoinKey() : changes.rotate(one));
          if (retire && one !== 'join') await changes.retire(one);
        }
        show(await changes.view());
      }),
    );
  keys
    .command('retire')
    .addArgument(new Argument('<key>', 'the key whose older generations end').choices(kinds))
    .description('stop accepting all generations of a key but the newest')
    .addHelpText('after', retireHelp)
    .action((kind: KeyKind) =>
      withChanges(session, async (changes) => {
        await changes.retire(kind);
        show(await changes.view());
      }),
    );
  registerKeyFiles(keys, session);
  registerCertificate(keys, session);
}

function registerKeyFiles(keys: Command, session: Session): void {
  keys
    .command('make')
    .description('make the keys for a new cluster of nodes that you start yourself')
    .addHelpText('after', makeHelp)
    .action(() =>
      session.run(async (globals) => {
        const home = homeOf(globals);
        await make(home);
        printFiles(session, join(home.directory, 'secrets'));
      }),
    );
  keys
    .command('export')
    .argument('[directory]', 'where to write them (default: the state directory)')
    .description('write the key files with which a new node can join now')
    .addHelpText('after', '\nExample:\n  conclave keys export ./node-keys')
    .action((directory: string | undefined) =>
      withChanges(session, async (changes, home) => {
        const files = await changes.files();
        const joinKey = await changes.joinKey();
        if (directory !== undefined) await exportTo(directory, files, joinKey);
        else {
          await changes.checkHome();
          await changes.keepFiles();
        }
        printFiles(session, resolve(directory ?? join(home.directory, 'secrets')), {
          hasNetworkKey: files.network_key !== null,
          hasJoinKey: joinKey !== undefined,
        });
      }),
    );
}

const certificateHelp = `
Commands and SDKs that use this state directory trust the certificate at any
address. The hosts are for other clients, such as curl and Prometheus. A further
call replaces them, and keeps the key and its fingerprint.

Example:
  conclave keys certificate host-1.example 10.0.0.11 --name production`;

function withHost(text: string, before: readonly string[] = []): string[] {
  if (isIP(text) !== 0 || /^(\*\.)?[a-z\d][\w.-]{0,252}$/i.test(text)) return [...before, text];
  throw new InvalidArgumentError('Give a host name or an IP address, without a port.');
}

function registerCertificate(keys: Command, session: Session): void {
  keys
    .command('certificate')
    .argument('[host...]', 'names and IP addresses of the nodes, beside loopback', withHost)
    .description('make a certificate for the API of nodes that you start yourself')
    .addHelpText('after', certificateHelp)
    .action((hosts: string[] = []) =>
      session.run(async (globals) => {
        const home = homeOf(globals);
        const { cert, key } = certificateFiles(home.directory);
        const present = await trustHome(home.directory);
        if (present !== undefined && !isMadeHere(present))
          throw new FleetError(`${cert} is your own certificate. Nothing was changed. Renew it where you got it.`);
        await makeCertificate(home, hosts);
        printVariables(session, { CONCLAVE_TLS_CERT_FILE: cert, CONCLAVE_TLS_KEY_FILE: key });
      }),
    );
}
