import { once } from 'node:events';
import { connect } from 'node:net';
import { type Fleet, FleetError, type JoinAddress, type UpResult } from '../../../docker/fleet.ts';
import { isPortTaken } from '../../../docker/host-port.ts';
import { boundHostOf, hasOtherSettings, joinAddressText, joinPortDefault } from '../../../docker/join-address.ts';
import { rollingAdvice } from '../../../docker/kept-settings.ts';
import { addressText, endpointOf } from '../../lib/invitation-text.ts';
import type { Home } from './home.ts';

const connectMsMax = 3_000;
const portsTriedMax = 100;

interface Place {
  fleet: Fleet;
  home: Home;
  joinAddress?: JoinAddress | undefined;
}

/** Stores the join address for the nodes that `up` starts. An address with which no node could start is not kept. */
export async function takeJoinAddress({ fleet, home, joinAddress }: Place, up: () => Promise<UpResult>) {
  if (joinAddress === undefined) return up();
  const before = await home.hostSettings();
  await home.writeHostSettings({ joinAddress });
  try {
    return await up();
  } catch (error) {
    const nodes = await fleet.list().catch(() => undefined);
    if (nodes?.every((node) => hasOtherSettings(node, { joinAddress }))) await home.writeHostSettings(before);
    throw error;
  }
}

/** Says how nodes that keep another address while they run get the fleet's; empty when all have it. */
export async function describeUnmoved({ fleet, home }: Place): Promise<string[]> {
  const settings = await home.hostSettings();
  if (settings.joinAddress === undefined) return [];
  const names = (await fleet.list()).filter((node) => hasOtherSettings(node, settings)).map(({ name }) => name);
  if (names.length === 0) return [];
  return [
    `Not yet at ${joinAddressText(settings.joinAddress)} or a port above: ${names.join(', ')}. A node takes the address, with its ` +
      `data, when it is started again. ${rollingAdvice}.`,
  ];
}

/**
 * Finds the join address of this host: its IP address on the way to the members, and the first free port from 7000.
 * Throws `FleetError` when no member accepts a connection.
 */
export async function findJoinAddress(
  members: readonly string[],
  signal: AbortSignal | undefined,
): Promise<JoinAddress> {
  const over = new AbortController();
  const ends = AbortSignal.any([over.signal, AbortSignal.timeout(connectMsMax), ...(signal ? [signal] : [])]);
  const host = await Promise.any(members.map((member) => ownHostTowards(member, ends)))
    .catch(({ errors }: AggregateError) => {
      const causes = (errors as NodeJS.ErrnoException[]).map(({ code }) => (code === 'ABORT_ERR' ? 'no answer' : code));
      const tried = members.map((member, at) => `${addressText(member)} (${causes[at]})`);
      throw new FleetError(
        `No member of the cluster can be reached from here: tried ${tried.join(', ')}. Nothing was changed. See that the ` +
          'nodes run, and that these ports are open.',
        69,
      );
    })
    .finally(() => over.abort());
  const bound = await boundHostOf({ host, port: joinPortDefault });
  let port = joinPortDefault;
  while (port < joinPortDefault + portsTriedMax && (await isPortTaken(port, bound))) port += 1;
  return { host, port };
}

async function ownHostTowards(member: string, signal: AbortSignal): Promise<string> {
  const socket = connect({ port: 0, ...endpointOf(member), signal }).on('error', () => {});
  await once(socket, 'connect');
  return socket.localAddress ?? '';
}
