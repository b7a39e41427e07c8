import { access, constants, readdir, readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Logger } from 'pino';
import { sharedPaths } from '../config/confinement-settings.ts';
import { capabilitiesOf, type Environment } from '../config/environment.ts';
import { EnvironmentError } from '../config/environment-error.ts';
import { readInvitation } from '../config/invitation-settings.ts';
import { readKeyFiles } from '../config/key-settings.ts';
import { loadStrategies } from '../config/strategy-modules.ts';
import type { Profile } from '../kernel/wire/message.ts';
import { openCertificate } from './api-certificate.ts';
import { Confinement } from './confinement/confinement.ts';
import { unconfined } from './confinement/mechanisms.ts';
import { claimDataDirectory } from './data-directory.ts';
import { joinByInvitation } from './join/invited-start.ts';
import { Sponsor } from './join/sponsor.ts';
import { KeyStore } from './keys/key-store.ts';
import { proofsOf, readJoinKey } from './keys/proofs.ts';
import { checkNoOriginalRuns } from './network/copied-directory.ts';
import { namesAt } from './network/host-names.ts';
import { identityFileName, loadIdentity } from './network/identity.ts';
import { attemptText } from './network/join-attempt.ts';
import { originOf, readNetworkKey } from './network/key-files.ts';
import { announceWithoutNode } from './network/last-message.ts';
import { isLoopback } from './network/member-addresses.ts';
import { createTransport } from './network/transport.ts';
import { ownProgram } from './program.ts';
import { DiskRows } from './store/disk-rows.ts';
import { openDisk } from './store/quarantine.ts';

/** What is known before the node has touched its data directory. */
export interface HostSetup {
  environment: Environment;
  /** The variables of the process, as they were given. */
  processVariables: NodeJS.ProcessEnv;
  /** The variables of CONCLAVE_AGENT_ENV_FILE. */
  agentVariables: Readonly<Record<string, string>>;
  /** The place of a file beside the program. */
  bundleUrl(path: string): URL;
}

/** What the opening of a node's resources needs of its program. */
export interface ResourcesInit extends HostSetup {
  log: Logger;
  importModule<T>(url: string): Promise<T>;
  /** Throws if the API could not check tokens with these keys. */
  checkPublicKeys(pem: string): void;
  onJoinAttempt(address: string, text: string): void;
}

export type Resources = Awaited<ReturnType<typeof openResources>>;

async function readTypes(directory: string | undefined): Promise<Map<string, string>> {
  const types = new Map<string, string>();
  if (directory === undefined) return types;
  for (const file of await readdir(directory)) {
    if (file.endsWith('.mjs')) types.set(basename(file, '.mjs'), await readFile(join(directory, file), 'utf8'));
  }
  return types;
}

/** Checks that all interpreters can be run. Throws `EnvironmentError`. */
export async function checkInterpreters(interpreters: ReadonlyMap<string, string>): Promise<void> {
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
export async function redeemInvitation(environment: Environment, log: Logger): Promise<string[]> {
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

function createConfinement({ environment: { confinement, interpreters }, agentVariables, bundleUrl }: HostSetup) {
  return new Confinement({
    launcher: fileURLToPath(bundleUrl('./launcher.mjs')),
    interpreters: [...interpreters.values()],
    shared: sharedPaths(confinement, agentVariables),
    hidden: confinement.hidden,
    grants: confinement.grants,
    mechanism: confinement.isUnconfined ? unconfined : undefined,
  });
}

/** Opens what a node needs before it is created: its keys, identity, disk and network. */
export async function openResources(init: ResourcesInit) {
  const { environment, importModule, log } = init;
  const { dataDirectory, onDamage, strategiesDirectory, listen, announce, name } = environment;
  const { joinKey, ...keyFiles } = await readKeyFiles(environment, {
    networkKey: readNetworkKey,
    publicKeys: init.checkPublicKeys,
    joinKey: readJoinKey,
    isLoopback,
  });
  const builtinTypes = await readTypes(environment.typesDirectory);
  const confinement = createConfinement(init);
  if (strategiesDirectory !== undefined) await loadStrategies(strategiesDirectory, importModule);
  await claimDataDirectory(dataDirectory, originOf(keyFiles.networkKey), originOf(undefined));
  const keys = await KeyStore.open(dataDirectory, keyFiles);
  // A node needs the library for certificates only to make one.
  const selfSigned = () => importModule<{ makeSelfSigned: MakeSelfSigned }>('./self-signed.mjs');
  const makeCertificate: MakeSelfSigned = async (...request) => (await selfSigned()).makeSelfSigned(...request);
  const certificate = await openCertificate(environment, makeCertificate, log);
  const { identity, hostKey, store, rejoin } = await openDisk({
    dataDirectory,
    rejoins: onDamage === 'rejoin',
    canJoin: environment.join.length > 0,
    invitedIn: environment.invitation?.files.directory,
  });
  const names = namesAt(environment.dnsServers);
  await checkNoOriginalRuns({ name, dataDirectory, listen, announce, networkKey: keys.guard, lookup: names.lookup });
  const records = await store.load();
  const rows = new DiskRows(join(dataDirectory, 'store'), init.bundleUrl('./rows-writer.mjs'));
  const sponsor = new Sponsor();
  const transport = await createTransport({
    identity,
    listen,
    announce,
    networkKey: keys.guard,
    onJoin: sponsor.serve,
    names,
    onJoinAttempt: (attempt) => init.onJoinAttempt(attempt.address, attemptText(attempt)),
  });
  const proofs = await proofsOf(transport.self, hostKey, joinKey);
  return {
    sponsor,
    identity,
    store,
    rows,
    records,
    rejoin,
    transport,
    certificate,
    keys,
    proofs,
    builtinTypes,
    confinement,
  };
}

type MakeSelfSigned = Parameters<typeof openCertificate>[1];

/** What a node tells the others about itself. `capabilities`: those that features add. */
export function profileOf(
  environment: Environment,
  { transport, certificate, confinement }: Resources,
  capabilities: readonly string[],
): Profile {
  const { name, announce, site, machine, adminUrl: admin, agentsMax, offer } = environment;
  const reachable = announce.length > 0 ? announce : transport.addresses();
  return {
    name,
    addresses: reachable.slice(0, 8),
    site,
    machine,
    capabilities: capabilitiesOf(environment, capabilities),
    admin,
    agentsMax,
    offer,
    program: ownProgram(),
    confinement: { mechanism: confinement.mechanism.name, gaps: confinement.mechanism.gaps },
    ...(environment.isPlainExposed && { plainApi: true }),
    ...(certificate && { apiFingerprint: certificate.fingerprint }),
  };
}

/**
 * Tells the other nodes about a node that failed to start. Nobody knows a node without an identity or join addresses.
 */
export async function announceUnstarted(environment: Environment, code: number, reason: string): Promise<void> {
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
