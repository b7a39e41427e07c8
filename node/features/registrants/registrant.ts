import type { TargetLoad } from '../../agents/model/placement-target.ts';
import { belongsTo, type Owner } from '../../kernel/model/requester.ts';
import type { NodeId } from '../../kernel/wire/message.ts';

/** What a registrant speaks: the contract of `remote` agents, or the routes of the earlier system's agent container. */
export const registrantProtocols = ['conclave', 'earlier'] as const;
/** `registered`: the program asked by itself. The others were found by a node, which sends the heartbeats for them. */
export const registrantSources = ['registered', 'discovered', 'scanned'] as const;
/**
 * `registering`: its lease runs, but no node reaches it. `active`: its lease runs, and a node reaches it. `inactive`: its
 * lease has expired.
 */
export type RegistrantState = 'registering' | 'active' | 'inactive';

/** What a program declares when it registers. */
export interface Registration {
  name: string;
  /** Base address of its HTTP server, without a slash at the end. */
  url: string;
  protocol: (typeof registrantProtocols)[number];
  source: (typeof registrantSources)[number];
  capabilities: readonly string[];
  /** What it has, such as `cpu_count` and `memory_limit`. What it uses comes with its heartbeats. */
  resources: Readonly<Record<string, number>>;
  metadata: Readonly<Record<string, unknown>>;
  /** It becomes inactive after this time without a heartbeat. */
  leaseMs: number;
  /** The key with which nodes sign their calls to its agents. No view and no event has it. */
  secret?: string | undefined;
}

/** A program that is no node and works for the cluster under a lease. Records are replaced, never changed. */
export interface Registrant extends Registration {
  id: string;
  /** The token with which it registered. */
  owner: Owner;
  /** Nodes that reach it; empty unless it is active. */
  via: readonly NodeId[];
  state: RegistrantState;
  /** Why it is not active; empty while it is, and until a node has tried to reach it. */
  reason: string;
  /** Log index and time of the last change of `state`. Times are the leader's wall clock, ms since 1970. */
  since: number;
  sinceMs: number;
  registeredMs: number;
}

/** The fields of a heartbeat are missing until the present leader has had one. */
export interface RegistrantView extends Omit<Registrant, 'secret'>, Partial<TargetLoad> {
  heartbeatAgeMs?: number;
  viaNames: string[];
  /** The agents that are placed on it. */
  agents: string[];
}

/** The sender of a request about a registrant: its token, and whether it may act for any owner. */
export interface Ownership {
  owner: Owner;
  asAdmin?: boolean | undefined;
}

/** The networks in which one start of a node may call registrants, in CIDR notation. */
export interface AllowedNetworks {
  boot: number;
  networks: readonly string[];
}

/** Why a node does not reach a registrant. `isOutside`: the node did not try, as it may not call that address. */
export interface ReachFailure {
  reason: string;
  isOutside?: boolean | undefined;
}

export type RegistrantCommand =
  | ({ kind: 'registrantAdd'; registration: Registration; idNumber?: number | undefined } & Ownership)
  | ({ kind: 'registrantRemove'; registrant: string } & Ownership)
  /** Without `failure`, the node has reached the registrant. */
  | { kind: 'registrantReach'; registrant: string; node: NodeId; failure?: ReachFailure | undefined }
  | { kind: 'registrantExpire'; registrant: string }
  /** An inactive registrant has sent a heartbeat. */
  | { kind: 'registrantReturn'; registrant: string }
  | { kind: 'registrantForget'; registrant: string }
  /** Without networks, the node no longer counts as one that reaches any registrant. */
  | ({ kind: 'registrantNetworks'; node: NodeId } & AllowedNetworks);

declare module '../../kernel/declared.ts' {
  interface ModuleEffects {
    /** Asks a registrant whether it is there. The host feeds `registrantProbed`, in any case. */
    registrants: { type: 'probeRegistrant'; registrant: Registrant; urgent: true };
  }
  interface ModuleEvents {
    registrants: /** All networks in which the host may call registrants from now on; none before the first such event. */
      | { type: 'networksAllowed'; networks: readonly string[] }
      /** The end of a `probeRegistrant`. Without `failure`, the registrant answered and confirmed its registration. */
      | { type: 'registrantProbed'; registrant: string; failure?: ReachFailure | undefined };
  }
}

declare module '../../kernel/interface/views.ts' {
  interface CountsView {
    registrants?: Record<RegistrantState, number>;
  }
}

export const registrantLimits = {
  registrantsMax: 500,
  nameLengthMax: 128,
  secretLengthMin: 16,
  secretLengthMax: 256,
  urlLengthMax: 256,
  capabilitiesMax: 64,
  /** Number of resources, and of figures in a heartbeat. */
  amountsMax: 32,
  /** Characters of a whole registration as JSON. */
  registrationLengthMax: 4_096,
  /** More nodes would only add probes: when one of these is lost, another takes its place. */
  viaMax: 8,
  networksMax: 64,
  reasonLengthMax: 400,
  leaseMsMin: 1_000,
  leaseMsDefault: 15_000,
  leaseMsMax: 600_000,
  forgottenAfterMs: 3_600_000,
} as const;

export const mayActFor = (registrant: Registrant, { owner, asAdmin }: Ownership): boolean =>
  asAdmin === true || (registrant.source === 'registered' && belongsTo(registrant.owner, owner));

/**
 * The size of a container as capabilities with versions; with `>=`, the requirement of that size. The earlier system's
 * minimums compare with a container's whole size, and reserve nothing.
 */
export const sizeCapabilities = (relation: '=' | '>=', cores: number | undefined, bytes: number | undefined) => [
  ...(cores ? [`millicores${relation}${Math.round(cores * 1_000)}`] : []),
  ...(bytes ? [`memory_bytes${relation}${Math.round(bytes)}`] : []),
];
