import { Client, givenAddresses } from '../client/client.ts';
import { greet } from '../client/greeting.ts';
import { type FleetNode, openFleet } from '../local-cluster/fleet.ts';
import { othersText } from '../local-cluster/home.ts';
import { CertificateRefused, trustAdvice } from '../local-cluster/trust.ts';
import { plural } from '../output/output.ts';
import { clientOf, commandOf, failed, ok, type Phase, skipped, someOf, type Trial } from './phase.ts';

const stateText = ({ name, state, exitCode }: FleetNode): string =>
  state === 'running'
    ? `${name} is cut off from the cluster's network`
    : `${name} ${state === 'exited' ? 'has' : 'is'} ${state}${exitCode ? ` with code ${exitCode}` : ''}`;

/** Checks that the engine answers, and that the containers or processes of `up` run. */
export const runtime: Phase = {
  name: 'runtime',
  isVital: true,
  advice: () => 'For a cluster that "conclave up" did not make on this machine, give --admin and --token.',
  async run(trial) {
    const { name } = trial.options;
    if (givenAddresses(trial.options) !== undefined)
      return skipped('the cluster was named by its addresses, so its engine or processes cannot be seen');
    const { fleet, home } = await openFleet({ name });
    trial.fleet = fleet;
    const nodes = await fleet.list();
    if (nodes.length === 0) {
      const advice = `Start one with ${commandOf(trial, 'up 5')}, or name another with --name, or --admin and --token.`;
      const verdict = failed(`there is no cluster "${name}" here`, advice + (await othersText(home)));
      return { ...verdict, isFatal: true, isUnreachable: true };
    }
    const down = nodes.filter(({ state, connected }) => state !== 'running' || !connected);
    if (down[0] === undefined) {
      const engine = await fleet.place();
      const where = engine === undefined ? 'as processes of this machine' : `in the Docker engine at ${engine.host}`;
      return ok(`${plural(nodes.length, 'node')} running ${where}`);
    }
    const advice = `${commandOf(trial, `logs ${down[0].name}`)} shows its last lines; ${commandOf(trial, `up ${nodes.length}`)} brings the nodes back.`;
    const isAllDown = nodes.every(({ state }) => state !== 'running');
    return { ...failed(someOf(down.map(stateText)), advice), isFatal: isAllDown, isUnreachable: isAllDown };
  },
};

const silent = [
  'does not answer in time',
  'Check firewalls on the way, and whether the node is frozen or overloaded.',
] as const;
const unresolved = ['has a name that does not resolve', 'Check the spelling of the host name, and DNS.'] as const;
const foreign = [
  'belongs to another program',
  'Give the port of the HTTP API (CONCLAVE_ADMIN_PORT, by default 8000), not the one between nodes.',
] as const;

/** Code of a failed connection → what it says about the address, and what to do. */
const causes: Record<string, readonly [string, string]> = {
  ENOTFOUND: unresolved,
  EAI_AGAIN: unresolved,
  ECONNREFUSED: [
    'refuses the connection',
    'Check the port, and that the node runs. Without CONCLAVE_ADMIN_HOST a node listens on 127.0.0.1 only.',
  ],
  ETIMEDOUT: silent,
  ABORT_ERR: silent,
  EHOSTUNREACH: silent,
  ENETUNREACH: silent,
  EPROTO: ['does not speak TLS', 'Use http://, or the address of the proxy that adds TLS.'],
  ENOTNODE: foreign,
  HPE_INVALID_CONSTANT: foreign,
  ECONNRESET: ['closes the connection without an answer', `If the node has HTTPS, use https://. ${foreign[1]}`],
};

async function faultOf(address: string, { signal }: Trial): Promise<readonly [string, string] | undefined> {
  try {
    await greet(address, signal);
    return undefined;
  } catch (error) {
    signal.throwIfAborted();
    if (error instanceof CertificateRefused) return [`is not trusted: ${error.message}`, trustAdvice];
    const { code = '', message } = error as NodeJS.ErrnoException;
    return causes[code] ?? [`fails (${message})`, 'Check the address, and the certificate if it has one.'];
  }
}

/** Checks names and ports: a node answers at each address. */
export const addresses: Phase = {
  name: 'addresses',
  isVital: true,
  advice: () => 'Give the addresses of nodes with --admin, and a token with --token or CONCLAVE_TOKEN.',
  async run(trial) {
    const client = await Client.open(trial.options);
    const all = client.addresses;
    const faults = await Promise.all(all.map((address) => faultOf(address, trial)));
    const answering = all.filter((_, at) => faults[at] === undefined);
    trial.client = client.at(answering);
    if (answering.length === all.length) return ok(`a node answers at ${someOf(all)}`);
    const texts = faults.flatMap((fault, at) => (fault === undefined ? [] : `${all[at]} ${fault[0]}`));
    const advice = new Set(faults.flatMap((fault) => fault?.[1] ?? []));
    const isSilent = answering.length === 0;
    const hidden = isSilent ? await trial.fleet?.whyOutOfReach() : undefined;
    const verdict = failed(
      someOf(texts, '; '),
      hidden === undefined ? [...advice].join(' ') : `${hidden}. Open the admin ports there.`,
    );
    return { ...verdict, isFatal: isSilent, isUnreachable: isSilent };
  },
};

interface TokenJson {
  name: string;
  role: string | null;
  agent: string | null;
  type: string | null;
  expires_ms: number;
}

const newToken = 'Run "conclave token" where the cluster was made, and give its output as --token or CONCLAVE_TOKEN.';

/** Checks that the nodes accept the token, and finds out what it allows. */
export const token: Phase = {
  name: 'token',
  isVital: true,
  advice: () => newToken,
  async run(trial) {
    const { name, role, agent, type, expires_ms: expiresMs } = await clientOf(trial).get<TokenJson>('/token');
    if (agent !== null || type !== null) {
      const scope = agent === null ? `the type ${type}` : `the agent ${agent}`;
      return { ...failed(`the token "${name}" is valid only for ${scope}`, newToken), isFatal: true };
    }
    if (role === null) return { ...failed(`the token "${name}" has no role`, newToken), isFatal: true };
    if (role === 'read' || role === 'task') trial.readOnly = `the role ${role} may not deploy; operate may`;
    return ok(`"${name}" has the role ${role} until ${new Date(expiresMs).toISOString().slice(0, 16)}Z`);
  },
};
