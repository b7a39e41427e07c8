import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { isIPv6 } from 'node:net';
import { type AdminAddress, findAdminAddress } from '../admin-address.ts';
import { connectEngine, type Engine, EngineUnreachable } from '../engine.ts';
import { FleetError, type JoinAddress } from '../fleet.ts';
import { isLoopback, joinAddressText, joinPortDefault } from '../join-address.ts';
import { given } from '../node-settings.ts';
import type { EngineRecord } from './layout.ts';

/** An engine as `--host` names it. */
export interface GivenEngine {
  host: string;
  /** Where this command and the other machines reach the engine's machine, if the engine's address does not say so. */
  address?: JoinAddress | undefined;
}

/** A connection to each engine by its host, or why there is none. */
export type Connections = ReadonlyMap<string, Engine | string>;

const tlsVariables = ['DOCKER_TLS', 'DOCKER_TLS_VERIFY', 'DOCKER_CERT_PATH', 'DOCKER_CONFIG'];

async function connect({ host, variables }: Pick<EngineRecord, 'host' | 'variables'>): Promise<Engine | string> {
  return connectEngine({ ...variables, DOCKER_HOST: host }, undefined, '--host').catch((error: unknown) => {
    if (error instanceof EngineUnreachable) return error.reason;
    throw error;
  });
}

/** Connects to the known engines, and adds the given ones that are new. Throws `FleetError` if a new one is unusable. */
export async function connectAll(
  known: readonly EngineRecord[],
  wanted: readonly GivenEngine[],
): Promise<{ engines: EngineRecord[]; connections: Connections }> {
  for (const one of wanted) checkUnmoved(known, one);
  const variables = given(tlsVariables);
  const added = wanted.filter(({ host }) => !known.some((record) => record.host === host));
  const all = [...known, ...added.map(({ host }) => ({ host, variables }))];
  const connections = new Map(await Promise.all(all.map(async (one) => [one.host, await connect(one)] as const)));
  const found = await Promise.all(added.map((one) => locate(one, connections.get(one.host) ?? '')));
  const peersOfOthers = [...known, ...found].flatMap(({ peers }) => (peers === undefined ? [] : [peers]));
  const engines = [...known];
  for (const { host, admin, peers } of found) {
    const own = peers ?? (await ownAddressTowards(host, admin, peersOfOthers[0]));
    engines.push({ host, variables, admin, peers: own, nodes: [] });
  }
  if (added.length > 0) await checkDistinct(engines, connections);
  return { engines, connections };
}

function checkUnmoved(known: readonly EngineRecord[], { host, address }: GivenEngine): void {
  const { peers } = known.find((record) => record.host === host) ?? {};
  if (address === undefined || peers === undefined || joinAddressText(peers) === joinAddressText(address)) return;
  throw new FleetError(
    `The engine ${host} has the address ${joinAddressText(peers)} in this cluster, which cannot be changed. Nothing was ` +
      'changed. Leave its "--host" out: the cluster remembers it.',
  );
}

/** Finds the addresses of an engine's machine. That for peers stays open where the engine is reached on loopback. */
async function locate({ host, address }: GivenEngine, engine: Engine | string) {
  if (typeof engine === 'string')
    throw new EngineUnreachable(engine, { advice: 'Start that engine, or correct its "--host".' });
  if (address !== undefined && isLoopback(address)) throw needsAddress(host);
  if (address !== undefined && /^(tcp|ssh):/.test(engine.endpoint.host)) {
    const { address: ip } = await lookup(address.host).catch((error: Error) => {
      throw new FleetError(`The address of ${host} is not known (${error.message}). Nothing was changed. Correct it.`);
    });
    return { host, admin: { bind: ip, host: isIPv6(ip) ? `[${ip}]` : ip, isThisMachine: false }, peers: address };
  }
  const admin = await findAdminAddress(engine);
  const seen = { host: admin.bind, port: joinPortDefault };
  return { host, admin, peers: address ?? (isLoopback(seen) ? undefined : seen) };
}

const needsAddress = (host: string): FleetError =>
  new FleetError(
    `Nodes on other engines need an address of the machine of ${host} that is not loopback. Nothing was changed. Give ` +
      `it as in "--host ${host},address=10.0.0.5".`,
  );

/** The address from which this machine sends packets to another one. No packet is sent to find it. */
async function ownAddressTowards(
  host: string,
  admin: AdminAddress,
  other: JoinAddress | undefined,
): Promise<JoinAddress> {
  if (!admin.isThisMachine || other === undefined) throw needsAddress(host);
  await using socket = createSocket(isIPv6(other.host) ? 'udp6' : 'udp4');
  try {
    socket.connect(other.port, other.host);
    await once(socket, 'connect');
    return { host: socket.address().address, port: joinPortDefault };
  } catch {
    throw needsAddress(host);
  }
}

/** Throws `FleetError` if an engine is named twice. Its id is not enough: cloned machines share one. */
async function checkDistinct(engines: readonly EngineRecord[], connections: Connections): Promise<void> {
  const seen = new Map<string, string>();
  for (const { host, peers } of engines) {
    const engine = connections.get(host);
    const info = typeof engine === 'object' ? ((await engine.info()) as Record<string, unknown>) : undefined;
    const marks = [peers.host, ...(info ? [JSON.stringify([info['ID'], info['Name'], info['DockerRootDir']])] : [])];
    const same = marks.map((mark) => seen.get(mark)).find((other) => other !== undefined);
    if (same !== undefined)
      throw new FleetError(`${same} and ${host} are on the same machine. Nothing was changed. Give each machine once.`);
    for (const mark of marks) seen.set(mark, host);
  }
}
