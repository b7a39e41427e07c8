import type { nodeJson } from '../../api/json/views.ts';
import { openRequest, readText } from '../local-cluster/http-request.ts';

const greetingWithinMs = 2_000;

/** What a node says about itself without a token. */
export interface Greeting {
  address: string;
  /** The id of the node. */
  node: string;
  /** The id of the leader that the node knows. */
  leader: string | undefined;
  isReady: boolean;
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
  };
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
