import type { CodeSpec, GroupCondition, GroupSpec } from '../../agents/model/agent-spec.ts';
import type { TypeRuntime } from '../../agents/model/agent-type.ts';
import type { DeletionConsent, StepName } from '../../agents/model/branch.ts';
import type { NamedRequest } from '../../agents/model/duplicate-requests.ts';
import type { RestoredAgent, RestoredCode } from '../../agents/model/restored-agent.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import type { SiteInvitation as InvitationText } from '../../lib/site-invitation-text.ts';

export const runtimes = ['worker', 'process', 'container', 'remote'] as const;
export type Runtime = (typeof runtimes)[number];

/** What the owner of a site allows its home. A change applies to later directives and calls; it stops no agent. */
export interface Allowance {
  /** Whether home may run code of its own. */
  code: boolean;
  /** Types of the site, deployed or built in, that home may run with the site's code. */
  types: string[];
  runtimes: Runtime[];
  /** Number of home's agents. */
  agentsMax: number;
  /** What home's agents may reserve together; nothing of a resource that is not listed. */
  resources: Record<string, number>;
  tasks: boolean;
  stateReads: boolean;
  movesIn: boolean;
  movesOut: boolean;
}

/** Confined code reaches the site's network, so home runs none before the owner says so. `trading` is built in. */
export const allowanceDefault: Allowance = {
  code: false,
  types: ['trading'],
  runtimes: ['worker'],
  agentsMax: 16,
  resources: { cpu: 2_000, memory: 2_048 },
  tasks: true,
  stateReads: true,
  movesIn: false,
  movesOut: false,
};

export const allowanceFields = Object.keys(allowanceDefault) as (keyof Allowance)[];

/** An allowance with some fields replaced. Other fields of `changes` are left out. */
export const changedAllowance = (allow: Allowance, changes: Partial<Allowance>): Allowance =>
  Object.fromEntries(allowanceFields.map((field) => [field, changes[field] ?? allow[field]])) as unknown as Allowance;

export function runtimeKind({ interpreter, container, remote }: TypeRuntime): Runtime {
  if (remote) return 'remote';
  if (container !== undefined) return 'container';
  return interpreter === undefined ? 'worker' : 'process';
}

export const moveLimits = {
  /** Moves that have not ended, and ended ones that are remembered. */
  openMax: 256,
  endedMax: 64,
  /** Moves that get past the question at a time; the agents of the others keep running meanwhile. */
  sealedMax: 4,
} as const;

/**
 * `asking`: the agent runs while the site is asked. `sealing`: the source stops it. `copying`: the target gets a sealed
 * copy. `switching`: the move is committed, and the site is told. `aborting`: it is aborted, and the site is told.
 * `unknown`: the site did not confirm a committed move, so home keeps its sealed copy.
 */
export const movePhases = [
  'asking',
  'sealing',
  'copying',
  'switching',
  'aborting',
  'done',
  'failed',
  'unknown',
] as const;
export type MovePhase = (typeof movePhases)[number];

/** The sealed source of a move. */
export interface MoveSource {
  step: StepName;
  /** The number that the source has for the version of the agent's code, and the number that home has for it. */
  version: number;
  homeVersion: number;
}

/** A move of an agent between home and a site, as home's log has it. */
export interface SiteMove {
  /** Index of home's log at which the move began. */
  readonly id: number;
  readonly agent: string;
  readonly site: string;
  readonly siteId: string;
  /** `out`: from home to the site. */
  readonly direction: 'out' | 'in';
  readonly phase: MovePhase;
  /** Wall clock of home's leader when the move began, ms since 1970. */
  readonly sinceMs: number;
  /** Known from `copying` on. */
  readonly source: MoveSource | undefined;
  /** Why the move was aborted, or its end is unknown. */
  readonly reason: string | undefined;
}

export type SiteMoveView = Omit<SiteMove, 'agent' | 'siteId' | 'source'>;

declare module '../../kernel/interface/views.ts' {
  interface AgentView {
    /** Present for an agent at a site, of which home knows only the last status report. */
    site?: { name: string; cutSinceMs: number | undefined };
    /** The latest move between home and a site, as home knows it. */
    siteMove?: SiteMoveView | undefined;
    /** Present while this copy is sealed. `isOrphaned`: its move can no longer end, so an operator has to decide. */
    sealed?: { isOrphaned: boolean } | undefined;
  }
}

/** Whether the move is before its point of no return. */
export const isUndecided = ({ phase }: Pick<SiteMove, 'phase'>): boolean =>
  phase === 'asking' || phase === 'sealing' || phase === 'copying';

export const hasEnded = ({ phase }: Pick<SiteMove, 'phase'>): boolean =>
  phase === 'done' || phase === 'failed' || phase === 'unknown';

/** A name that home has given to an agent at a site. */
export interface NamedAgent {
  readonly id: string;
  readonly type: string;
  /** Of an agent that moved there: what home needs to take it back. A site is not trusted with that. */
  readonly moved?: { readonly agent: RestoredAgent; readonly version: number };
}

export type MoveCommand =
  /** Without `site`, the agent moves home. */
  | { kind: 'siteMoveBegin'; agent: string; site: string | undefined }
  | { kind: 'siteMoveSeal'; move: number }
  | { kind: 'siteMoveCopy'; move: number; source: MoveSource }
  | { kind: 'siteMoveCommit'; move: number }
  | { kind: 'siteMoveAbort'; move: number; reason: string }
  /** `doubt`: why it is not known that the site has done its part. */
  | { kind: 'siteMoveEnd'; move: number; doubt: string | undefined }
  /** An operator's decision about a sealed copy whose move can no longer end. */
  | { kind: 'agentUnseal'; agent: string };

/** An agent that is to move to a site. */
export interface Mover {
  agent: RestoredAgent;
  code: RestoredCode;
}

/** A site's part in a move. */
export type MoveOrder =
  | { kind: 'moveSeal'; name: string; move: number }
  /** Creates a sealed copy that waits for its checkpoint. */
  | ({ kind: 'moveArrive'; move: number } & Mover)
  /** `runs`: the site's copy is unsealed; otherwise it is deleted. */
  | { kind: 'moveEnd'; name: string; move: number; runs: boolean };

/** `isFallback`: home added the code by itself, so a site that offers the type runs its own code instead. */
export type OrderCode = CodeSpec & { isFallback?: boolean | undefined };

type Forced = Pick<DeletionConsent, 'force'>;

/** What home wants at a site. Deployed agents form a group there, so the site keeps their number by itself. */
export type Order =
  | MoveOrder
  | ({ kind: 'deploy' } & GroupSpec & GroupCondition & OrderCode & Forced)
  | ({ kind: 'scale'; group: string; replicas: number } & GroupCondition & Forced)
  | ({ kind: 'upgrade'; agentType: string; maxFailures?: number | undefined; settleMs?: number | undefined } & CodeSpec)
  /** `name`: a group of home, or a single agent of home. `isAgent`: a group of the same name is not meant. */
  | ({ kind: 'delete'; name: string; isAgent?: boolean } & Forced);

export type OrderOf<K extends Order['kind']> = Extract<Order, { kind: K }>;

/** An order with its place among those for one site. */
export interface Directive {
  /** Unique, also among the histories of a home that was restored from a backup, in which numbers repeat. */
  id: string;
  /** The site applies directives in the order of their numbers, which begin at 1. */
  number: number;
  order: Order;
}

/** What became of a directive at its site. */
export interface DirectiveOutcome {
  id: string;
  number: number;
  /** Why the directive had no effect; undefined when it was applied. */
  refusal?: string | undefined;
}

/** What home keeps of a directive besides its order. */
export interface DirectiveRecord extends NamedRequest {
  id: string;
  number: number;
  kind: Order['kind'];
  text: string;
  /** Index of home's log at which the directive was accepted. */
  index: number;
  /** Wall clock of home's leader at that entry, ms since 1970. */
  acceptedMs: number;
}

export interface PendingDirective extends DirectiveRecord {
  order: Order;
  /** Characters of the order as JSON. */
  length: number;
}

export interface DirectiveView extends DirectiveRecord {
  /** `unknown`: the site has left, or no longer remembers a directive of a restored home. It is not sent again. */
  outcome: 'pending' | 'applied' | 'refused' | 'unknown';
  reason?: string | undefined;
}

const orderTexts: { [K in Order['kind']]: (order: OrderOf<K>) => string } = {
  deploy: ({ group, replicas, agentType }) => `deploy ${replicas} of type ${agentType} as ${group}`,
  moveSeal: ({ name }) => `seal ${name}, to move it home`,
  moveArrive: ({ agent }) => `take in ${agent.name}`,
  moveEnd: ({ name, runs }) => (runs ? `run ${name}` : `drop the sealed copy of ${name}`),
  scale: ({ group, replicas }) => `scale ${group} to ${replicas}`,
  upgrade: ({ agentType }) => `upgrade type ${agentType}`,
  delete: ({ name }) => `delete ${name}`,
};

/** Describes an order for people. */
export const orderText = (order: Order): string => (orderTexts[order.kind] as (order: Order) => string)(order);

export const siteAgentStatuses = ['pending', 'recovering', 'active', 'crash_looping', 'paused'] as const;

/** An agent of home, as its site reports it. */
export interface SiteAgent {
  id: string;
  type: string;
  status: (typeof siteAgentStatuses)[number];
  /** Name of its node at the site. */
  node?: string | undefined;
  epoch: number;
  version: number;
  group?: string | undefined;
  /** For the plan of the site's loss; left out for a worker that needs nothing. */
  needs?:
    | { runtime: Runtime; capabilities: readonly string[]; resources: Readonly<Record<string, number>> }
    | undefined;
  /** Why the agent does not answer. */
  reason?: string | undefined;
}

/** The part of a site's state that its home may know. It says nothing of the owner's own agents. */
export interface SiteStatus {
  /** `room`: the number of agents that a node can still take, but no more than the owner allows home. */
  nodes: { name: string; isAlive: boolean; capabilities?: readonly string[]; room?: number }[];
  agents: SiteAgent[];
  groups: { group: string; type: string; replicas: number }[];
  allow: Allowance;
}

/** Sums over the nodes of a site. `cpu`: cores. */
export interface SiteLoad {
  cpu: number;
  memoryBytes: number;
  tasksPerS: number;
  queueDepth: number;
}

/** An event of a site's log about agents of home. `atMs`: wall clock of the site's leader, ms since 1970. */
export interface SiteEvent {
  kind: string;
  text: string;
  agents: string[];
  atMs: number;
}

/** What a site tells its home. The site sends the next status report only after the answer to this one. */
export interface StatusReport {
  /** Number of the status report on its link, from 1. */
  serial: number;
  /** The site's cluster, which changes when the site is restored or recovered. */
  cluster: string;
  /** Number of the last directive that the site's log has applied. */
  cursor: number;
  /** All outcomes with a number of at least `outcomesFrom`. */
  outcomes: DirectiveOutcome[];
  outcomesFrom: number;
  /** The oldest events that home has not acknowledged; the first has the number `eventsFrom`. */
  events: SiteEvent[];
  eventsFrom: number;
  /** Left out when it is as in the last status report of the link. */
  status?: SiteStatus | undefined;
  load: SiteLoad;
}

/** Home's answer to a status report that its log has taken in. */
export interface Receipt {
  /** Numbers of the last directive and the last event that home's log has settled. */
  settled: number;
  eventsSettled: number;
  /** The next directives, in order. */
  intents: Directive[];
}

/** A request of home that is not logged, such as a task. It may arrive more than once. */
export interface SiteCall {
  kind: string;
  [field: string]: unknown;
}

/** The keys of a site's link, as home keeps them. The core does not read them, and no view has them. */
export interface LinkKeys {
  /** Home's cluster as the invitation names it. The site goes on calling that id when a restore gives home another one. */
  homeCluster: string;
  /** The secret by which home proves itself to this site. */
  homeKey: string;
  /** Where the site and home meet when neither can reach the other. */
  relay?: string | undefined;
  /** The key that the site is pinned to; undefined until the invitation is used. */
  publicKey?: string | undefined;
}

/** An invitation as an operator asks for it. Home never stores the secret. */
export interface SiteInvitation extends Pick<LinkKeys, 'homeKey' | 'relay'> {
  /** Becomes the id of the site. A later site of the same name has another id. */
  id: string;
  site: string;
  /** SHA-256 of the secret, in hexadecimal. */
  secretHash: string;
  invitedBy: string;
}

/** A site as home's log has it, from its invitation on. Times are the wall clock of home's leader, ms since 1970. */
export interface Site extends Readonly<LinkKeys> {
  readonly name: string;
  readonly id: string;
  readonly secretHash: string;
  readonly invitedBy: string;
  readonly expiresMs: number;
  /** The site's cluster, once it has connected. */
  readonly cluster?: string | undefined;
  /**
   * The current link: the node that holds it, and the status report that `status` is from. Undefined while the
   * connection is cut.
   */
  readonly link?: { readonly node: NodeId; readonly id: string; readonly serial: number } | undefined;
  /** When the site was invited, joined, connected, was last heard before a cut, or left. */
  readonly sinceMs: number;
  readonly hasLeft?: boolean | undefined;
  /** Number of the last directive that has its outcome. The pending directives have the numbers that follow. */
  readonly settled: number;
  readonly pending: readonly PendingDirective[];
  /** The latest settled directives, oldest first. */
  readonly history: readonly DirectiveView[];
  /** Number of the last event of the site that this log has reported, or reported as lost. */
  readonly eventsSettled: number;
  readonly status?: SiteStatus | undefined;
  /** The agents there that have a name of their own at home, and the groups that home has ordered there. */
  readonly named?: readonly NamedAgent[] | undefined;
  readonly ordered?: readonly { group: string; type: string }[] | undefined;
}

/** Changes whenever a link of the site is recorded or cut. */
export const linkVersion = (site: Site | undefined): string => site?.link?.id ?? `none since ${site?.sinceMs ?? 0}`;

/** A removed site keeps its keys, so that home can tell it of the removal on an authenticated link. */
export type RemovedSite = Pick<Site, 'name' | 'id' | 'secretHash' | keyof LinkKeys>;

export const siteStates = ['invited', 'expired', 'connected', 'autonomous', 'left'] as const;
export type SiteState = (typeof siteStates)[number];

export function stateOfSite({ publicKey, expiresMs, hasLeft, link }: Site, atMs: number): SiteState {
  if (publicKey === undefined) return atMs < expiresMs ? 'invited' : 'expired';
  if (hasLeft) return 'left';
  return link === undefined ? 'autonomous' : 'connected';
}

export interface SiteView extends Pick<Site, 'name' | 'id' | 'cluster' | 'invitedBy' | 'expiresMs' | 'sinceMs'> {
  state: SiteState;
  /** Name of the node of home that holds the link. */
  via: string | undefined;
  /** As of the last status report. */
  status: SiteStatus | undefined;
  /** Known to the leader, while the site is connected. */
  load: SiteLoad | undefined;
  /** Number of directives without an outcome. */
  pending: number;
  /** The latest directives, oldest first. */
  intents: DirectiveView[];
}

/** What a node of home needs to answer a site that dials. All of the site is undefined when home does not know it. */
export interface SiteKey extends Partial<Omit<LinkKeys, 'homeCluster'>> {
  /** The cluster that this site calls, or the current one. */
  cluster: string;
  site?: string | undefined;
  /** The leader's clock, ms since 1970. */
  nowMs: number;
}

/** A site's attempt to use its invitation. `secretHash`: of the secret that the site showed. */
export interface SiteRedemption {
  id: string;
  secretHash: string;
  publicKey: string;
}

/** Names the link that a command is derived from: the command is refused when another link has replaced it. */
export interface OfLink {
  siteId: string;
  link: string;
}

/** Commands of home's log. Those that follow from a status report take effect once by their numbers. */
export type SiteCommand =
  | { kind: 'siteInvite'; invitation: SiteInvitation; validMs: number; homeCluster: string }
  | ({ kind: 'siteRedeem' } & SiteRedemption)
  | { kind: 'siteRemove'; site: string }
  | { kind: 'siteLeft'; siteId: string }
  /** `origin`: the start of the leader that proposed the command; with the log index it makes the directive's id. */
  | ({ kind: 'intentAccept'; site: string; order: Order; origin: string } & NamedRequest)
  | ({ kind: 'siteLink'; node: NodeId; cluster: string; eventsFrom: number } & OfLink)
  | ({ kind: 'siteCut'; sinceMs: number } & OfLink)
  | ({ kind: 'intentSettle' } & Pick<DirectiveView, 'id' | 'outcome' | 'reason'> & OfLink)
  /** The site has applied directives that this log has lost: the pending ones get numbers above its cursor. */
  | ({ kind: 'intentsRenumber'; cursor: number } & OfLink)
  | ({ kind: 'siteEvent'; number: number; event: SiteEvent } & OfLink)
  | ({ kind: 'siteEventsLost'; through: number } & OfLink)
  | ({ kind: 'siteStatus'; serial: number; status: SiteStatus } & OfLink);

/** Whether the site has used its invitation, and has not left since. */
export const isJoined = ({ publicKey, hasLeft }: Site): boolean => publicKey !== undefined && hasLeft !== true;

/** How a site reaches its home. It is in the site's log, because any node may become the leader, which dials. */
export interface HomeContact {
  /** Home's cluster at the time of the invitation. */
  cluster: string;
  /** Name and id of this site at home. */
  site: string;
  siteId: string;
  /** The keys of the link. The core does not read them, and no view has them. */
  credentials: string;
  addresses: string[];
}

/** The home of a site, as the site's log has it. */
export interface Home extends Readonly<HomeContact> {
  readonly allow: Allowance;
  /** Number of the last directive that was applied or refused. */
  readonly cursor: number;
  /** The latest outcomes, oldest first. */
  readonly outcomes: readonly DirectiveOutcome[];
  readonly isConnected: boolean;
  /** When the site joined, connected, or last heard its home before a cut: the leader's wall clock, ms since 1970. */
  readonly sinceMs: number;
}

/** Whether a site is in contact with its home. */
export interface HomeLine {
  site: string;
  cluster: string;
  state: 'connected' | 'autonomous';
  /** Undefined when this node hears no leader, and so does not know since when. */
  sinceMs: number | undefined;
}

declare module '../../kernel/interface/views.ts' {
  interface StatusView {
    /** Only in a cluster that is a site of another one. */
    home?: HomeLine | undefined;
  }
  interface CountsView {
    /** The remote sites that have joined. */
    sites?: { name: string; isConnected: boolean; pending: number; agents: number }[];
  }
}

export interface HomeView extends HomeLine, Pick<Home, 'siteId' | 'addresses' | 'allow' | 'cursor'> {
  /** The agents that belong to home. */
  agents: string[];
  /** Number of events that home has not acknowledged. */
  eventsWaiting: number;
  /** Why the last link ended, or could not be opened; known to the leader. */
  lastError: string | undefined;
}

/** Commands of a site's log. Those with `siteId` are refused when the site has another home by then. */
export type HomeCommand =
  | { kind: 'homeJoin'; home: HomeContact; allow: Allowance }
  | { kind: 'homeAddresses'; addresses: string[]; credentials?: string | undefined; siteId?: string }
  | { kind: 'homeAllow'; allow: Partial<Allowance> }
  | { kind: 'homeLeave' }
  | { kind: 'homeRemoved'; siteId: string }
  | { kind: 'homeLine'; siteId: string; isConnected: boolean; sinceMs: number }
  | {
      kind: 'homeIntent';
      siteId: string;
      intent: Directive;
      /** Number of the last directive whose outcome home has. It is above the cursor only at a restored site. */
      settled: number;
      /** What the leader found wrong with the order. Programs differ in what they know, so the log does not judge that. */
      refusal?: string | undefined;
      /** The code of the type that the order names, if it is built into the leader's program. */
      builtin?: string | undefined;
    }
  | { kind: 'homeAcknowledged'; siteId: string; through: number };

/** What the module and the host's transport tell each other about links. A frame carries only what is committed. */
export type LinkEffect =
  /** Opens a link from this site to any of the addresses of its home. The host feeds `linkOpened` or `linkClosed`. */
  | { type: 'dialHome'; link: string; siteId: string; credentials: string; addresses: string[] }
  /** Sends a frame of at most `frameBytesMax` over a link between home and a site. */
  | { type: 'sendFrame'; link: string; bytes: Uint8Array }
  /** Closes a link behind the frames that were sent, or cancels its dial. No event need follow. */
  | { type: 'closeLink'; link: string };

export type LinkEvent =
  /** The dial of a `dialHome` has reached home, and both ends have proved their keys. */
  | { type: 'linkOpened'; link: string }
  /** A site has dialled this node, and has proved the key that it is pinned to. `link` is unique in this process. */
  | { type: 'linkAccepted'; link: string; siteId: string }
  /** Frames arrive whole and in order. An empty one is a keep-alive: the host sends it while a large frame arrives. */
  | { type: 'linkFrame'; link: string; bytes: Uint8Array }
  /** A link has ended, or its dial has failed. */
  | { type: 'linkClosed'; link: string; reason: string };

declare module '../../kernel/declared.ts' {
  interface ModuleEffects {
    sites: LinkEffect & { urgent: true };
  }
  interface ModuleEvents {
    sites: LinkEvent;
  }
}

/** Why a cluster has not become a site. `refused`: home has proved its key, and `reason` is the code of its error. */
export interface JoinFailure {
  kind: 'refused' | 'foreign' | 'proxy' | 'unreachable';
  reason: string;
}

/** What a site keeps of its home, in the form that the core passes back to the transport with each dial. */
export interface Redeemed {
  credentials: string;
  addresses: string[];
}

/** What the HTTP API needs of the transport between home and its sites. */
export interface SiteTransport {
  /** Where sites may reach this cluster; with a relay, the ports of the API are left out. */
  addresses(relay: string | undefined): string[];
  /** Says why this node cannot wait at a relay; undefined if it can. */
  tryRelay(relay: string, cluster: string): Promise<string | undefined>;
  /** Calls home, and has it accept the key with this seed for the invitation. */
  redeem(invitation: InvitationText, siteKey: string): Promise<Redeemed | JoinFailure>;
}
