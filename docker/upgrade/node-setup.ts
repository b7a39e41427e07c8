/** The routes and the bind address of the nodes' HTTP API; by default Conclave's own routes, on loopback. */
interface ApiChoices {
  /** The API also has the routes of the earlier system. */
  earlierApi?: boolean | undefined;
  /** The API listens on all addresses of the machine. */
  expose?: boolean | undefined;
  /** `[host:]port` at which remote sites reach the first node, on a port that takes nothing but their links. */
  siteAddress?: string | undefined;
}

/**
 * Interpreters and images with which nodes may run agents, beside their own threads; none unless the operator lists
 * them.
 */
export interface AgentPrograms extends ApiChoices {
  /** Interpreters of `process` agents: `name=/absolute/path`, as a node finds the program. */
  interpreters?: readonly string[] | undefined;
  /** References of the images of `container` agents. Listing one gives the nodes access to the engine. */
  containers?: readonly string[] | undefined;
  /** Networks in which the nodes may call containers that register, and so run `remote` agents there. */
  registrantNetworks?: readonly string[] | undefined;
  /** Docker networks on which the nodes look for such containers. Listing one gives the nodes access to the engine. */
  discover?: readonly string[] | undefined;
}

/** The newest formats that a program knows. `wire` is the protocol version, which all members have in common. */
export interface Formats {
  wire: number;
  disk: number;
  /** The cluster version. */
  log: number;
}

/** What a node is started with, beside its disk and its ports. It is JSON, and may contain secrets. */
export interface NodeSetup {
  name: string;
  number: number;
  /** Undefined if nothing records which program the node has. */
  build: string | undefined;
  formats: Formats | undefined;
  programs: AgentPrograms;
  /** The environment variables that `up` passed on. */
  settings: Record<string, string>;
  https: boolean;
  /** Settings of this command that the node lacks, and that only the fleet can compare, such as `--base`. */
  lacking: string[];
  container?: ContainerSetup;
}

export interface ContainerSetup {
  /** The image that the node's own image is built on; undefined if the engine does not know it any more. */
  base: string | undefined;
  /** The major version of Node in the present container, if that tells it. */
  nodeMajor?: number | undefined;
  /** The user's secrets in the volume, in base64. Among given settings, `undefined` takes one away. */
  secrets: Partial<Record<UserSecret, string | undefined>>;
  expect: number;
  portFirst: number;
}

export type UserSecret = 'agentVariables' | 'otlpHeaders' | 'webhookSecret' | 'backupSecrets' | 'siteProxy' | 'extraCa';

/** The settings that the options and the environment of this command name. */
export interface GivenSettings extends Pick<NodeSetup, 'programs' | 'settings'> {
  container?: Pick<ContainerSetup, 'base' | 'secrets'>;
}
