import { type AgentPrograms, programVariables } from '../agent-programs.ts';
import type { OnProgress } from '../fleet.ts';
import { differingOf, type KeptNode } from '../kept-settings.ts';

/** What a node is started with, beside its disk and its ports. It is JSON, and may contain secrets. */
export interface NodeSetup {
  name: string;
  number: number;
  /** Undefined where the files of the program were overwritten while the node ran. */
  build: string | undefined;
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
  /** The user's secrets in the volume, in base64. */
  secrets: Partial<Record<UserSecret, string>>;
  expect: number;
  portFirst: number;
}

export type UserSecret = 'agentVariables' | 'otlpHeaders' | 'webhookSecret' | 'backupSecrets' | 'siteProxy';

/** The settings that the options and the environment of this command name. */
export interface GivenSettings extends Pick<NodeSetup, 'programs' | 'settings'> {
  container?: Pick<ContainerSetup, 'base' | 'secrets'>;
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

/** Variables that an option overrides. Given later, the variable has to override the option of an earlier command. */
const optionKeyOf: Readonly<Record<string, keyof AgentPrograms>> = {
  CONCLAVE_EARLIER_API: 'earlierApi',
  CONCLAVE_REGISTRANT_NETWORKS: 'registrantNetworks',
  CONCLAVE_INTERPRETERS: 'interpreters',
  CONCLAVE_CONTAINER_IMAGES: 'containers',
};

/** Returns only the fields that are set, so that the others keep their values. */
export const definedIn = <T extends object>(fields: T | undefined): Partial<T> =>
  Object.fromEntries(Object.entries(fields ?? {}).filter(([, value]) => value !== undefined)) as Partial<T>;

/** Returns the setup with the given settings in place of its own. Those that are not given stay. */
export function withGiven(setup: NodeSetup, given: GivenSettings): NodeSetup {
  const overridden = Object.keys(given.settings).map((name) => optionKeyOf[name]);
  const own = Object.entries(setup.programs).filter(([key]) => !overridden.includes(key as keyof AgentPrograms));
  const { container } = setup;
  return {
    ...setup,
    programs: { ...Object.fromEntries(own), ...definedIn(given.programs) },
    settings: { ...setup.settings, ...given.settings },
    lacking: [],
    ...(container && {
      container: {
        ...container,
        base: given.container?.base ?? container.base,
        secrets: { ...container.secrets, ...given.container?.secrets },
      },
    }),
  };
}

export const keptNodeOf = ({ name, programs, settings, lacking }: NodeSetup): KeptNode => ({
  name,
  variables: { ...settings, ...programVariables(programs, settings['CONCLAVE_CONTAINERS']) },
  lacking,
});

/** Names the given settings that a node does not have, as the user wrote them. */
export const lackedBy = (setup: NodeSetup, given: GivenSettings): string[] => differingOf(keptNodeOf(setup), given);
