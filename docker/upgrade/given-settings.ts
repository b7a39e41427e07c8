import { programVariables } from '../agent-programs.ts';
import { differingOf, type KeptNode } from '../kept-settings.ts';
import type { AgentPrograms, GivenSettings, NodeSetup } from './node-setup.ts';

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
