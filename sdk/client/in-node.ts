// The types of `conclave/client` in Node.js. They stand apart from their code in node/cli/library, whose imports the
// compiler would have to read for each build.
import type { Client } from './client.ts';
import type { ConnectOptions as Given } from './nodes.ts';
import type { Deployed } from './wire.ts';

export * from './exports.ts';

/** Options that are left out come from the variables that the command line reads, and then from the local cluster. */
export interface ConnectOptions extends Omit<Given, 'nodes' | 'token'> {
  /** Default: CONCLAVE_ADMIN, else the nodes of `conclave up`. */
  nodes?: Given['nodes'] | undefined;
  /** Default: CONCLAVE_TOKEN, else tokens that are signed with the key of `conclave up`. */
  token?: Given['token'] | undefined;
  /** The name of the local cluster; `conclave` by default. */
  name?: string | undefined;
  /** Accepts only certificates with these fingerprints, separated by commas. Default: CONCLAVE_TLS_FINGERPRINT. */
  tlsFingerprint?: string | undefined;
  /** A file with the authorities that replace the system's. Default: CONCLAVE_TLS_CA. */
  tlsCa?: string | undefined;
}

export interface DeployOptions {
  /** The number of agents. Flows get 3, or keep theirs; ordinary code gets 1. */
  count?: number;
  strategy?: string;
  capabilities?: string[];
  holders?: number;
  priority?: number;
  /** For flows: a lower `count` may delete unfinished runs. */
  force?: boolean;
}

export interface NodeClient extends Client {
  /** Does what `conclave deploy` does with the folder. Throws `codeInvalid` if the code cannot be packed or loaded. */
  deploy(folder: string, options?: DeployOptions): Promise<Deployed>;
}

/** Finds a cluster as the command line does. Throws `notConnected`. The first request is sent by the first call. */
export declare function connect(options?: ConnectOptions): Promise<NodeClient>;
