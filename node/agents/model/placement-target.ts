import type { Constraints, Need } from '../../../strategies/need.ts';
import type { NodeProfile } from '../../../strategies/planner/slot.ts';
import { type ConclaveError, errors } from '../../kernel/model/errors.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { needOf } from './constraints.ts';

/**
 * A program outside the cluster in which the code of `remote` agents runs, while a node stays their host. Users know it
 * as a container. Stored placements, migrations and commands have its id in the field `registrant`.
 */
export interface PlacementTarget {
  readonly id: string;
  readonly name: string;
  /** Only an `active` target gets agents. Users are shown any other state as the reason. */
  readonly state: string;
  /** The nodes that reach it. Only they can host its agents. */
  readonly via: readonly NodeId[];
  /** An agent's state is understood only by targets of the protocol that wrote it. */
  readonly protocol: NonNullable<RemoteOptions['protocol']>;
  readonly url: string;
  readonly capabilities: readonly string[];
  /** The key with which a host signs its calls. */
  readonly secret?: string | undefined;
}

/** The placement targets in the replicated state. The module that provides them sets `Placement.lost` when one fails. */
export interface PlacementTargets
  extends Pick<ReadonlyMap<string, PlacementTarget>, 'size' | 'has' | 'get' | 'values'> {
  /** The target with this id, or else those with this name. */
  named(idOrName: string): readonly PlacementTarget[];
  /** Returns an error unless `named` has exactly one target. */
  find(idOrName: string): PlacementTarget | ConclaveError;
  /** The target as the strategies see it. */
  profileOf(target: PlacementTarget): NodeProfile;
  /** Whether a proposed command may remove an active target, or change its protocol. */
  mayReplace(proposed: { kind: string }, target: PlacementTarget): boolean;
}

/** What a target has last reported to the leader. It is not in the log. */
export interface TargetLoad {
  /** Health, 0 to 100. */
  score: number;
  /** Such as `cpu_usage_percent` and `memory_percent`. */
  load: Readonly<Record<string, number>>;
}

/** The targets of a program in which no module provides any. */
export const noTargets: PlacementTargets = Object.assign(new Map<string, never>(), {
  named: () => [],
  find: (name: string) => errors.commandInvalid({ reason: `there is no container ${name}` }),
  profileOf: () => undefined as never,
  mayReplace: () => false,
});

export const configBytesMax = 8_192;

/** What a deployment may say about agents of the runtime `remote`. Other runtimes ignore it. */
export interface RemoteOptions {
  /** Id or name of the target that gets the agents as long as it can take them. */
  preferredContainer?: string | undefined;
  /** Only targets of this protocol get the agents. */
  protocol?: 'conclave' | 'earlier' | undefined;
  /** JSON text that the target receives with each start of an agent. */
  config?: string | undefined;
}

interface Requirements {
  readonly capabilities: string[];
  readonly constraints?: Constraints | undefined;
}

/** What a remote agent requires of its target. Of its host it requires only capacity for one agent. */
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

/** The fields of a remote agent's record: the requirements that its owner declared apply to the target. */
export const remoteNeeds = (declared: RemoteSpec): Requirements & { remote: RemoteSpec } => ({
  capabilities: [],
  constraints: undefined,
  remote: remoteSpecOf(declared),
});

/** The capability that stands for a protocol, so that the filters of the strategies compare protocols as well. */
export const protocolCapability = (protocol: string): string => `protocol:${protocol}`;

/** The requirements of a remote agent, as the strategies read them. */
export function remoteNeedOf(type: string, { capabilities, constraints, protocol }: RemoteSpec): Need {
  const all = protocol === undefined ? capabilities : [...capabilities, protocolCapability(protocol)];
  return needOf({ type, capabilities: all, constraints });
}

/** What a runner needs to call the program of a remote agent. */
export interface RemoteTarget {
  registrant: Pick<PlacementTarget, 'id' | 'name' | 'url' | 'protocol' | 'capabilities' | 'secret'>;
  config?: string | undefined;
}
