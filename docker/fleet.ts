import type { GivenSettings, NodeSetup } from './upgrade/node-setup.ts';

/** Current step of a fleet operation; `text` is one line for people. */
export interface Progress {
  phase: 'image' | 'nodes' | 'cluster';
  text: string;
  /** Whether the phase is over. */
  done?: boolean;
}

export type OnProgress = (progress: Progress) => void;

/** Whether the node with this admin address passes one of its health checks. */
export type HealthCheck = (admin: string, check: 'live' | 'ready') => Promise<boolean>;

/** The name of the leader, as these nodes know it; undefined if they know none or do not answer. */
export type FindLeader = (nodes: readonly FleetNode[]) => Promise<string | undefined>;

/** `unknown`: the node's engine, one of several, cannot be reached. */
export type NodeState = 'created' | 'running' | 'paused' | 'exited' | 'unknown';

/**
 * Largest number of nodes that found a cluster, which needs all of them at the same moment; other nodes join one by
 * one. It equals the default number of voters.
 */
export const foundersMax = 5;

/** One node of a fleet as its container or process shows it. Its health in the cluster is not known here. */
export interface FleetNode {
  /** `node-1`, `node-2`, …, or the name under which the node joined by invitation. */
  name: string;
  number: number;
  state: NodeState;
  /** Exit code, only after the node has exited and where the fleet can know it. */
  exitCode: number | undefined;
  /** Address of the node's HTTP API, as reached from this machine. */
  admin: string;
  /** Container id, or process id. */
  handle: string;
  /** Whether the node is attached to the cluster's network; always true for processes and on a joined host. */
  connected: boolean;
  /** The join address of the fleet when the node got its settings. */
  joinAddress?: JoinAddress;
}

/** Exit code of a node whose store is damaged, or an older copy. */
export const exitCodeUnusableDisk = 65;

/** Exit code of a node that the cluster has removed for good. */
export const exitCodeRemoved = 67;

/** Whether a node has ended because it was removed. `up` does not start such a node again, and keeps its data. */
export const isRemoved = ({ exitCode }: Pick<FleetNode, 'exitCode'>): boolean => exitCode === exitCodeRemoved;

export interface UpResult {
  nodes: FleetNode[];
  /** Names of the nodes that this call made. */
  created: string[];
  /** Names of the existing nodes that this call started, unpaused or reconnected. */
  revived: string[];
  /** Notices about the engine for the user, one sentence each. */
  notices: string[];
}

/** The Docker engine that runs a cluster. */
export interface EnginePlace {
  /** Address of the engine, as in DOCKER_HOST. */
  host: string;
  /** Id of the engine, the same whatever way it is reached. */
  id: string;
  /** Environment variable that makes a command use this engine, such as `DOCKER_CONTEXT=colima`. */
  setting: string;
}

/** Replaces the nodes of a fleet. Every method may throw `FleetError`. */
export interface Replacer {
  /** The setups of all nodes. Changes nothing. */
  setups(): Promise<NodeSetup[]>;
  given(): Promise<GivenSettings>;
  /** Copies the program of a node to the kept ones, unless it is there. */
  keepProgram(node: string): Promise<void>;
  /** Does all that can be done while the node still runs, such as building its image. The program has to be kept. */
  prepare(setup: NodeSetup, onProgress: OnProgress, signal?: AbortSignal): Promise<void>;
  /** Stops the node if it runs, and starts it with the setup. Resolves when it is started, which is before it is ready. */
  replace(setup: NodeSetup): Promise<void>;
}

/** The nodes of one cluster on this machine, as containers or processes. Every method may throw `FleetError`. */
export interface Fleet {
  readonly kind: 'docker' | 'processes';
  /** The cluster's name. */
  readonly name: string;
  /** Gives existing nodes another program or other settings. */
  readonly replacer: Replacer;
  /**
   * Makes sure that nodes 1 to `count` run; running nodes are left alone. Resolves when the nodes are started, which is
   * before they have found each other. After a failure, `whatIsLeft` says what became of the new nodes.
   *
   * With `isHealthy`, the nodes of a large cluster start in turn, see `startInTurn`. With `findLeader`, a fleet may
   * have them dial the leader first.
   */
  up(
    count: number,
    onProgress?: OnProgress,
    signal?: AbortSignal,
    isHealthy?: HealthCheck,
    findLeader?: FindLeader,
  ): Promise<UpResult>;
  list(): Promise<FleetNode[]>;
  /**
   * Says why the admin ports cannot be reached from here although nodes answer behind them; undefined in all other
   * cases.
   */
  whyOutOfReach(): Promise<string | undefined>;
  /** The engine that runs the nodes; undefined for processes. */
  place(): Promise<EnginePlace | undefined>;
  /** Sends SIGKILL. */
  kill(node: string): Promise<void>;
  /** Sends SIGTERM and resolves when the node has exited. The node is killed after 10 s. */
  stop(node: string): Promise<void>;
  /** Starts a node that has exited, with its previous settings and disk. */
  start(node: string): Promise<void>;
  /** Writes a file into the data directory of a node that has exited. */
  putDataFile(node: string, name: string, text: string): Promise<void>;
  /** Freezes the node: it neither runs nor closes its connections. */
  pause(node: string): Promise<void>;
  unpause(node: string): Promise<void>;
  /** Returns the last lines of the node's log. */
  logs(node: string, linesMax?: number): Promise<string>;
  /**
   * `conclave down`: does `stop` for all nodes at once, so they finish open model calls, and hand their agents to nodes on other
   * hosts. Keeps their data and settings for `up`. Returns the names of the nodes that ran.
   */
  stopAll(): Promise<string[]>;
  /** `conclave down --volumes`: removes everything that `up` created for this cluster, secrets included; returns one line for each removed item. */
  down(options?: DownOptions): Promise<string[]>;
}

export interface DownOptions {
  /** Also removes the images built for the cluster, unless another container needs them. */
  images?: boolean;
  /** Gets a sentence about each empty network that the engine does not remove. */
  onNotice?: (text: string) => void;
}

/** Key material for the nodes. The private key that signs tokens is not included: it never leaves the host. */
export interface NodeSecrets {
  networkKey?: Uint8Array;
  tokenPublicKey?: Uint8Array;
  joinKey?: Uint8Array | undefined;
  /** In place of the keys, for a node that gets them from the cluster. */
  invitation?: Uint8Array | undefined;
  /** Certificate and key (PEM) with which the nodes serve HTTPS. */
  apiCertificate?: { cert: string; key: string } | undefined;
  /** Environment variables for agents, one `NAME=value` per line. */
  agentVariables?: Uint8Array | undefined;
  /** Headers for the collector of traces. */
  otlpHeaders?: string | undefined;
  /** The variables of the proxies, one `NAME=value` per line. */
  siteProxy?: Uint8Array | undefined;
  /** Content of the file with the secret of the webhook. */
  webhookSecret?: Uint8Array | undefined;
  /** Content of the file with the secrets for scheduled backups. */
  backupSecrets?: Uint8Array | undefined;
  /** Further CAs that the nodes trust (PEM). */
  extraCa?: Uint8Array | undefined;
}

export type NodeKeys = Required<Pick<NodeSecrets, 'networkKey' | 'tokenPublicKey'>> &
  Pick<NodeSecrets, 'joinKey' | 'apiCertificate'>;

/** The address at which other hosts reach the first node of a fleet. */
export interface JoinAddress {
  /** A DNS name or an IP address. */
  host: string;
  port: number;
}

/** How a fleet is part of a cluster on several hosts; empty for a cluster on one machine. */
export interface HostSettings {
  joinAddress?: JoinAddress | undefined;
  /** Name of the fleet's only node, if that joins by invitation. */
  nodeName?: string | undefined;
}

/** The state directory of a cluster on the host. */
export interface FleetHome {
  readonly directory: string;
  /** `founded`: whether all nodes have been members at one time. */
  note(): Promise<{ founded?: boolean } | undefined>;
  hostSettings(): Promise<HostSettings>;
  secrets(): Promise<NodeSecrets | undefined>;
  makeSecrets(): Promise<NodeKeys>;
  /** Whether the operator has chosen plain HTTP, also for an API that other machines reach. */
  allowsPlainHttp(): Promise<boolean>;
  /** Removes the cluster's files from the directory, and the directory itself if it is empty then. */
  forget(): Promise<void>;
}

/** An error that the user of a fleet can act on: it says what was wrong, what is unchanged and what to do. */
export class FleetError extends Error {
  /** Exit code of the command line: 1 refused, 69 service unavailable (sysexits.h), 124 timed out, 130 interrupted. */
  readonly exitCode: number;

  constructor(message: string, exitCode = 1, options?: ErrorOptions) {
    super(message, options);
    this.name = 'FleetError';
    this.exitCode = exitCode;
  }
}

/**
 * Says what became of the nodes that a failed call had created. In an existing cluster a new node may already be a
 * voter or have replicas of agent states, so the node stays and the next `up` continues with it.
 */
export const whatIsLeft = (hasNodes: boolean): string =>
  hasNodes ? 'The nodes that run were left alone.' : 'What this call had made is removed again.';

/** Largest number of nodes of one fleet on one machine. */
export const fleetNodesMax = 100;

const namePattern = /^[a-z0-9](?:[a-z0-9-]{0,28}[a-z0-9])?$/;

/** Throws `FleetError` for a cluster name that cannot be part of container, network and host names. */
export function checkClusterName(name: string): void {
  if (namePattern.test(name)) return;
  throw new FleetError(
    `"${name}" cannot name a cluster. Nothing was changed. Use up to 30 lower-case letters, digits and dashes.`,
  );
}

/** Throws `FleetError` when `count` is not a valid number of nodes, or less than the number of existing nodes. */
export function checkCount(name: string, count: number, present: number): void {
  if (!Number.isInteger(count) || count < 1 || count > fleetNodesMax) {
    throw new FleetError(`${count} is not a number of nodes. Nothing was changed. Use 1 to ${fleetNodesMax}.`);
  }
  if (count >= present) return;
  throw new FleetError(
    `Cluster "${name}" has ${present} nodes, and "up" does not make it smaller. Nothing was changed. ` +
      `"conclave up ${present} --name ${name}" starts those that are down; for a cluster of ${count}, ` +
      `"conclave down --volumes --name ${name}" removes this one with its data and "conclave up ${count} --name ${name}" makes a new one.`,
  );
}

/** Returns the node with that name; throws `FleetError` when there is none. */
export function findNode(nodes: readonly FleetNode[], name: string): FleetNode {
  const found = nodes.find((node) => node.name === name);
  if (found !== undefined) return found;
  const known = nodes.map((node) => node.name).join(', ');
  throw new FleetError(
    `There is no node "${name}". Nothing was changed. ${known === '' ? '"conclave up 5" makes some' : `There are ${known}`}.`,
  );
}
