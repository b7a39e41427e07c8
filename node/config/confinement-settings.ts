import { existsSync, realpathSync } from 'node:fs';
import { delimiter, isAbsolute, resolve } from 'node:path';
import { everyType, type Grant } from '../agents/model/agent-type.ts';
import { idPattern } from '../kernel/interface/checks.ts';
import { EnvironmentError, quoted } from './environment-error.ts';

type Variables = Readonly<Record<string, string | undefined>>;

export interface ConfinementSettings {
  /** Whether the operator has switched the confinement off. */
  isUnconfined: boolean;
  grants: Grant[];
  /** The paths that users' code must never reach. */
  hidden: string[];
  /** The files and directories with CA certificates that the node's environment names. */
  certificates: string[];
}

/** Settings that name something of the node's own. A new setting that ends in `_FILE` is hidden without a change here. */
const namesOwnPath = /^(CONCLAVE_(\w+_FILE|\w+_SOCKET|DATA|HOME|CONTAINERS|STRATEGIES|TYPES)|OTEL_\w+_CLIENT_KEY)$/;
/** Folders that `up` keeps its keys in: any `.conclave`, and the state directory of a node that `up` started. */
const stateFolders = [/^.*?\/\.conclave(?=\/|$)/, /^.+(?=\/nodes\/[^/]+\/data$)/];
const engineSockets = ['/var/run/docker.sock', '/run/docker.sock'];
const certificateNames = [
  'NODE_EXTRA_CA_CERTS',
  'SSL_CERT_FILE',
  'SSL_CERT_DIR',
  'REQUESTS_CA_BUNDLE',
  'CURL_CA_BUNDLE',
];
const libraryNames = ['PYTHONPATH', 'NODE_PATH', 'LD_LIBRARY_PATH'];

const wrongGrant = (problem: string): EnvironmentError =>
  new EnvironmentError('CONCLAVE_GRANTS', problem, 'research=/srv/papers,reports=/srv/out:rw');

function readGrant(part: string, hidden: readonly string[]): Grant {
  const [, type = '', path = '', mode] = /^([^=]*)=(.*?)(?::(ro|rw))?$/s.exec(part) ?? [];
  if (!(type === everyType || idPattern.test(type)) || !isAbsolute(path))
    throw wrongGrant(`has ${quoted(part)}, not an agent type or ${everyType}, and an absolute path`);
  if (!existsSync(path)) throw wrongGrant(`has ${quoted(part)}, but that path does not exist where this node runs`);
  const own = hidden.find((each) => existsSync(each) && `${realpathSync(path)}/`.startsWith(`${realpathSync(each)}/`));
  if (own !== undefined) throw wrongGrant(`has ${quoted(part)}, but ${own} is the node's own, and no type may have it`);
  return { type, path, isWritable: mode === 'rw' };
}

const pathsIn = (variables: Variables, names: readonly string[]): string[] =>
  names.flatMap((name) => variables[name]?.split(delimiter) ?? []).filter((path) => isAbsolute(path));

/** `grants`: the parts of CONCLAVE_GRANTS. Throws `EnvironmentError`. */
export function readConfinement(variables: Variables, grants: string[], isUnconfined: boolean): ConfinementSettings {
  const named = Object.entries(variables).flatMap(([name, path]) =>
    namesOwnPath.test(name) && path?.trim() ? [resolve(path.trim())] : [],
  );
  const folders = named.flatMap((path) => stateFolders.flatMap((pattern) => pattern.exec(path)?.[0] ?? []));
  const hidden = [...new Set([...named, ...folders, ...engineSockets])];
  return {
    isUnconfined,
    grants: grants.map((part) => readGrant(part, hidden)),
    hidden,
    certificates: pathsIn(variables, certificateNames),
  };
}

/** The certificates and libraries that all agents may read. `agentVariables`: those of CONCLAVE_AGENT_ENV_FILE. */
export function sharedPaths({ certificates }: ConfinementSettings, agentVariables: Variables): string[] {
  return [...certificates, ...pathsIn(agentVariables, [...certificateNames, ...libraryNames])];
}
