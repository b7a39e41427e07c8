import { existsSync, realpathSync } from 'node:fs';
import { delimiter, isAbsolute, resolve } from 'node:path';
import type { Grant } from '../agents/model/agent-type.ts';
import { quoted } from './environment-error.ts';
import type { Variables } from './setting.ts';
import { agentSettings } from './settings.ts';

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

function checkGrant({ type, path }: Grant, hidden: readonly string[]): void {
  const wrong = (problem: string): Error =>
    agentSettings.grants.invalid(`has ${quoted(`${type}=${path}`)}, but ${problem}`);
  if (!existsSync(path)) throw wrong('that path does not exist where this node runs');
  const own = hidden.find((each) => existsSync(each) && `${realpathSync(path)}/`.startsWith(`${realpathSync(each)}/`));
  if (own !== undefined) throw wrong(`${own} is the node's own, and no type may have it`);
}

const pathsIn = (variables: Variables, names: readonly string[]): string[] =>
  names.flatMap((name) => variables[name]?.split(delimiter) ?? []).filter((path) => isAbsolute(path));

/** Reads what users' code may reach. Throws `EnvironmentError`. */
export function readConfinement(variables: Variables): ConfinementSettings {
  const named = Object.entries(variables).flatMap(([name, path]) =>
    namesOwnPath.test(name) && path?.trim() ? [resolve(path.trim())] : [],
  );
  const folders = named.flatMap((path) => stateFolders.flatMap((pattern) => pattern.exec(path)?.[0] ?? []));
  const hidden = [...new Set([...named, ...folders, ...engineSockets])];
  const grants = agentSettings.grants.read(variables);
  for (const grant of grants) checkGrant(grant, hidden);
  return {
    isUnconfined: agentSettings.isUnconfined.read(variables),
    grants,
    hidden,
    certificates: pathsIn(variables, certificateNames),
  };
}

/** The certificates and libraries that all agents may read. `agentVariables`: those of CONCLAVE_AGENT_ENV_FILE. */
export function sharedPaths({ certificates }: ConfinementSettings, agentVariables: Variables): string[] {
  return [...certificates, ...pathsIn(agentVariables, [...certificateNames, ...libraryNames])];
}
