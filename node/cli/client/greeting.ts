import { type Fleet, FleetError, isRemoved } from '../../../docker/fleet.ts';
import type { nodeJson } from '../../http/json/views.ts';
import type { wireVersion } from '../../kernel/interface/codec.ts';
import { unannouncedProtocol } from '../../migrations/cli/earlier-releases.ts';
import { openRequest, readText } from '../local-cluster/http-request.ts';

const greetingWithinMs = 2_000;
const greetedMax = 3;

/** The protocol version of this program. The command line takes only types from the core; the type keeps the two equal. */
export const protocolVersion: typeof wireVersion = 3;

/** What a node says about itself without a token. */
export interface Greeting {
  address: string;
  /** The id of the node. */
  node: string;
  /** The id of the leader that the node knows. */
  leader: string | undefined;
  isReady: boolean;
  protocol: number;
}

/** Asks which node listens at an address. Throws the error of the connection, or one with the code `ENOTNODE`. */
export async function greet(address: string, signal?: AbortSignal): Promise<Greeting> {
  const timeout = AbortSignal.timeout(greetingWithinMs);
  const answer = await openRequest(`${address}/health/ready`, {
    signal: signal === undefined ? timeout : AbortSignal.any([timeout, signal]),
  });
  await readText(answer);
  const { 'x-conclave-node': node, 'x-conclave-leader': leader } = answer.headers;
  if (typeof node !== 'string') throw Object.assign(new Error(`status ${answer.statusCode}`), { code: 'ENOTNODE' });
  return {
    address,
    node,
    leader: String(leader ?? '') || undefined,
    isReady: answer.statusCode === 200,
    protocol: Number(answer.headers['x-conclave-protocol'] ?? unannouncedProtocol),
  };
}

/** The protocol version of the node that answers first; undefined if none of the first few answers. */
export async function protocolAt(addresses: readonly string[]): Promise<number | undefined> {
  const answered = new AbortController();
  const greetings = addresses.slice(0, greetedMax).map((address) => greet(address, answered.signal));
  const first = await Promise.any(greetings).catch(() => undefined);
  answered.abort();
  return first?.protocol;
}

/**
 * Throws `FleetError` if the nodes speak another protocol version. They might carry a request out without the guards
 * that this command line promises.
 */
export async function checkProtocolAt(addresses: readonly string[], cluster: string): Promise<void> {
  const protocol = (await protocolAt(addresses)) ?? protocolVersion;
  if (protocol !== protocolVersion) throw otherProtocol(protocol, cluster);
}

/** Throws `FleetError` if a node of the fleet, running or not, has a program with another protocol version than `own`. */
export async function checkProtocolOf(fleet: Fleet, own: number | undefined): Promise<void> {
  const nodes = (await fleet.list()).filter((node) => !isRemoved(node));
  // The setups cannot be read while an engine is away, and `up` has to work then.
  if (nodes.some(({ state }) => state === 'unknown')) {
    const running = nodes.filter(({ state }) => state === 'running').map(({ admin }) => admin);
    return own === undefined ? undefined : checkProtocolAt(running, fleet.name);
  }
  const setups = nodes.length === 0 ? [] : await fleet.replacer.setups();
  const other = setups.find(({ name, formats }) => formats?.wire !== own && nodes.some((node) => node.name === name));
  if (other !== undefined) throw otherProtocol(other.formats?.wire ?? unannouncedProtocol, fleet.name);
}

export function otherProtocol(protocol: number, cluster: string): FleetError {
  const advice =
    protocol > protocolVersion
      ? "Use the command line of the nodes' release."
      : `Upgrade them: "conclave upgrade-nodes --name ${cluster}" does that for the nodes of "up" and "join", and ` +
        "docs/operate/upgrades.md has the steps for others. Until then, use the command line of the nodes' release.";
  return new FleetError(
    `Nodes of this cluster run another release, with protocol version ${protocol} in place of ${protocolVersion}. Nothing was ` +
      `changed. ${advice}`,
  );
}

type Member = Pick<ReturnType<typeof nodeJson>, 'id' | 'admin'>;

/**
 * Finds the members that this machine can talk to, by id, at the given addresses or at those that they advertise.
 *
 * An advertised address counts only if the member answers there: the default one is on the loopback interface, where
 * this machine may run another program, which must not get the token. A user of TLS keeps it for the same reason.
 */
export async function reachMembers(
  given: readonly string[],
  members: readonly Member[],
  signal?: AbortSignal,
): Promise<Map<string, Greeting>> {
  const scheme = given.every((address) => address.startsWith('https:')) ? /^https:\/\// : /^https?:\/\//;
  const advertised = members.map(({ admin }) => admin.replace(/\/+$/, '')).filter((admin) => scheme.test(admin));
  const addresses = [...new Set([...given, ...advertised])];
  const greetings = await Promise.all(addresses.map((address) => greet(address, signal).catch(() => undefined)));
  const ids = new Set(members.map(({ id }) => id));
  const reached = new Map<string, Greeting>();
  for (const greeting of greetings) {
    if (greeting !== undefined && ids.has(greeting.node) && !reached.has(greeting.node))
      reached.set(greeting.node, greeting);
  }
  return reached;
}
