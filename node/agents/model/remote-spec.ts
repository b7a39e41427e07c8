import type { Constraints, Need } from '../../../strategies/need.ts';
import type { Registrant } from '../../features/registrants/registrant.ts';
import { needOf } from './constraints.ts';

export const configBytesMax = 8_192;

/** What a deployment may say about agents of the runtime `remote`. Other runtimes ignore it. */
export interface RemoteOptions {
  /** Id or name of the registrant that gets the agents as long as it can take them. */
  preferredContainer?: string | undefined;
  /** Only registrants of this protocol get the agents. */
  protocol?: Registrant['protocol'] | undefined;
  /** JSON text that the registrant receives with each start of an agent. */
  config?: string | undefined;
}

interface Requirements {
  readonly capabilities: string[];
  readonly constraints?: Constraints | undefined;
}

/** What a remote agent requires of its registrant. Of its host it requires only one agent slot. */
export interface RemoteSpec extends Requirements, Readonly<RemoteOptions> {}

/** The order of the fields is fixed, so that equal states have equal snapshots. */
export function remoteSpecOf({
  capabilities,
  constraints,
  preferredContainer,
  protocol,
  config,
}: RemoteSpec): RemoteSpec {
  return { capabilities, constraints, preferredContainer, protocol, config };
}

/** The fields of a remote agent's record: the requirements that its owner declared apply to the registrant. */
export const remoteNeeds = (declared: RemoteSpec): Requirements & { remote: RemoteSpec } => ({
  capabilities: [],
  constraints: undefined,
  remote: remoteSpecOf(declared),
});

/** The capability that stands for a protocol, so that the filters of the strategies compare protocols as well. */
export const protocolCapability = (protocol: string): string => `protocol:${protocol}`;

/** The requirements of a remote agent, as the strategies read them. */
export function registrantNeedOf(type: string, { capabilities, constraints, protocol }: RemoteSpec): Need {
  const all = protocol === undefined ? capabilities : [...capabilities, protocolCapability(protocol)];
  return needOf({ type, capabilities: all, constraints });
}

/** What a runner needs to call the program of a remote agent. */
export interface RemoteTarget {
  registrant: Pick<Registrant, 'id' | 'name' | 'url' | 'protocol' | 'capabilities' | 'secret'>;
  config?: string | undefined;
}
