import type { AgentPrograms } from '../agent-programs.ts';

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
