import type { Effect, Report, Write } from '../../../node/kernel/interface/effect.ts';
import type { CommandOf } from '../../../node/kernel/state/command.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import { reasonText } from '../../../strategies/reason.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import { isToAgents, type Offered, type Tenant, whatIsMissing } from '../../world/needs.ts';
import type { Eligibility } from '../../world/oracle/eligibility.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import { LoggedCommands } from '../../world/oracle/written.ts';

/**
 * No agent of a gang is placed unless the nodes have capacity for the whole gang. The capacity was reserved some entries
 * earlier, so the checker counts every node that was ever a member, as if no other agent were there.
 */
export class AllOrNone implements Checker {
  readonly name = 'anytime-all-or-none';
  readonly #ledger: Ledger;
  readonly #eligibility: Eligibility;
  readonly #nodes = new Set<NodeId>();

  constructor(ledger: Ledger, eligibility: Eligibility) {
    this.#ledger = ledger;
    this.#eligibility = eligibility;
  }

  reported(_node: NodeId, { index, kind, details }: Report): void {
    if (kind !== 'agentPlaced') return;
    for (const node of this.#ledger.members.keys()) this.#nodes.add(node);
    const agent = this.#eligibility.tenant(String(details['agent']));
    const { name, gang } = agent;
    if (gang === undefined) return;
    const capacity = [...this.#nodes].reduce((sum, node) => sum + this.#capacityOn(node, agent, gang), 0);
    if (capacity < gang)
      throw new Violation(this.name, `entry ${index} places ${name}, but only ${capacity} of its gang of ${gang} fit`);
  }

  #capacityOn(node: NodeId, agent: Tenant, most: number): number {
    const there: Tenant[] = [];
    while (there.length < most && !whatIsMissing(agent, this.#eligibility.offered(node), there)) there.push(agent);
    return there.length;
  }
}

/**
 * An agent preempts others only if its owner allows that, and only agents of a lower priority that can be in its way.
 * Whether the node was full is not judged: other agents may leave it between the leader's decision and its log entry.
 */
export class JustPreemption implements Checker {
  readonly name = 'anytime-just-preemption';
  readonly #ledger: Ledger;
  readonly #eligibility: Eligibility;

  constructor(ledger: Ledger, eligibility: Eligibility) {
    this.#ledger = ledger;
    this.#eligibility = eligibility;
  }

  reported(_node: NodeId, { index, kind, details }: Report): void {
    if (kind !== 'agentPlaced') return;
    const { agent, host, gaveWay = [] } = details as { agent: string; host: NodeId; gaveWay?: string[] };
    for (const other of gaveWay) {
      const why = this.#whyUnjust(this.#eligibility.tenant(agent), this.#eligibility.tenant(other), host);
      if (why !== undefined)
        throw new Violation(this.name, `entry ${index} lets ${agent} preempt ${other}, but ${why}`);
    }
  }

  #whyUnjust(agent: Tenant, other: Tenant, host: NodeId): string | undefined {
    const { priority, preempts } = agent;
    if (priority === undefined) return undefined;
    if (preempts !== true) return 'it may not preempt';
    if ((other.priority ?? -1) >= priority) return `their priorities are ${priority} and ${other.priority}`;
    if (compete(agent, other) || this.#mayHaveBeenFull(host)) return undefined;
    return `they compete for nothing on ${host}`;
  }

  /** Whether the run has had enough agents to reach the node's limit, deleted ones included. */
  #mayHaveBeenFull(node: NodeId): boolean {
    const { agents, deletions } = this.#ledger;
    return agents.size + deletions.size > this.#eligibility.offered(node).agentsMax;
  }
}

/** Whether the other agent takes something that the agent needs, or may be company that the agent refuses. */
function compete({ type, ports = [], resources = {}, perNodeMax, affinities = [] }: Tenant, other: Tenant): boolean {
  // Where the oracle does not know the priority, it may not know what the agent reserves either.
  const isUnknown = other.priority === undefined;
  return (
    ports.some((port) => isUnknown || other.ports?.includes(port)) ||
    Object.keys(resources).some((resource) => isUnknown || other.resources?.[resource] !== undefined) ||
    // The ledger does not know the type of a deleted agent.
    (perNodeMax !== undefined && (type === other.type || type === '' || other.type === '')) ||
    affinities.some((each) => isToAgents(each) && each.required === true && each.weight < 0)
  );
}

/** The reasons for which a leader passes a node over, whatever the agent requires. */
const closed = (['draining', 'silent', 'degraded'] as const).map((code) => reasonText({ code }));

/** For how long after its last suspicion a leader may take a link for broken, with a margin for delays, ms. */
const suspectedMs = 10_000;

const linkOf = (one: NodeId, other: NodeId): string => [one, other].sort().join();

const policyOf = ({ partition }: { partition?: string | undefined }): string => partition ?? 'fenced';

interface AsDeclaredInit {
  /** A group whose agents never compete for capacity, so that a suitable node can take all of them. */
  group: string;
  offered(node: NodeId): Offered;
  /** Translates the index that a report names. */
  raftIndexOf(index: number): number;
  nowMs(): number;
}

/**
 * The leader treats a group as it is declared at that index of the log. Its agents have its partition policy, only the
 * youngest are deleted as surplus, and a drain moves agents by the present requirements if an open node meets them.
 * A node is not open to an agent whose host may have no connection to it.
 */
export class AsDeclared implements Checker {
  readonly name = 'anytime-as-declared';
  readonly #init: AsDeclaredInit;
  readonly #commands: LoggedCommands;
  /** The policy of each agent, oldest first. */
  readonly #agents = new Map<string, string | undefined>();
  /** When one end of a link last suspected the other, ms. */
  readonly #suspectedLinks = new Map<string, number>();
  #declaration: CommandOf<'groupSet'> | undefined;
  #replicas = 0;
  #index = 0;
  /** A restore or a recovery brings agents of unknown age and policy. */
  #isOver = false;

  constructor(init: AsDeclaredInit) {
    this.#init = init;
    this.#commands = new LoggedCommands(init.raftIndexOf);
  }

  durable(_node: NodeId, writes: readonly Write[]): void {
    this.#commands.add(writes);
  }

  /** Reports are taken when they are queued: a power loss may swallow one later, and the history would have a gap. */
  queued(_node: NodeId, effect: Effect): void {
    if (effect.type !== 'report' || effect.report.index <= this.#index) return;
    const { report } = effect;
    this.#index = report.index;
    const wrong = this.#isOver ? undefined : this.#follow(report);
    if (wrong !== undefined) throw new Violation(this.name, `entry ${report.index} ${wrong}`);
    this.#commands.forgetThrough(report);
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message): void {
    const note = (other: NodeId): void => void this.#suspectedLinks.set(linkOf(node, other), this.#init.nowMs());
    if (type === 'rumor' && body.suspect) note(body.subject);
    else if (type === 'unreached') body.nodes.forEach(note);
  }

  #mayBeBroken(link: string): boolean {
    return this.#init.nowMs() - (this.#suspectedLinks.get(link) ?? Number.NEGATIVE_INFINITY) < suspectedMs;
  }

  #follow(report: Report): string | undefined {
    const { kind, details } = report;
    const { group, agent = '', agents } = details as { group?: string; agent?: string; agents?: string[] | number };
    const own = Array.isArray(agents) ? agents.filter((name) => name.startsWith(`${this.#init.group}-`)) : [];
    if (kind === 'clusterRecovered' || (kind === 'agentsRestoring' && own.length > 0)) this.#isOver = true;
    else if (kind === 'agentsCreated' && own.length > 0) return this.#onCreated(report, own);
    else if (kind === 'groupSet' && group === this.#init.group) return this.#onSet(report);
    else if (kind === 'groupDeleted' && group === this.#init.group) this.#replicas = 0;
    else if (kind === 'agentDeleted' && this.#agents.has(agent)) return this.#onDeleted(report, agent);
    else if (kind === 'migrationBegun' && this.#agents.has(agent)) return this.#onMove(report);
    return undefined;
  }

  #onSet(report: Report): string | undefined {
    this.#replicas = Number(report.details['replicas']);
    if (this.#commands.of(report, 'groupScale') === undefined)
      this.#declaration = this.#commands.of(report, 'groupSet');
    return this.#whyOtherPolicy();
  }

  #onCreated(report: Report, agents: readonly string[]): string | undefined {
    const command = this.#commands.of(report, 'agentsCreate');
    for (const agent of agents) this.#agents.set(agent, command && policyOf(command));
    return this.#whyOtherPolicy();
  }

  #whyOtherPolicy(): string | undefined {
    if (this.#declaration === undefined) return undefined;
    const declared = policyOf(this.#declaration);
    const other = [...this.#agents].find(([, policy = declared]) => policy !== declared);
    return other && `leaves ${other[0]} ${other[1]}, though its group is ${declared}`;
  }

  #onDeleted(report: Report, agent: string): string | undefined {
    const agents = [...this.#agents.keys()];
    this.#agents.delete(agent);
    if (this.#commands.of(report, 'agentDelete')?.surplusOf === undefined) return undefined;
    if (agents.indexOf(agent) >= this.#replicas) return undefined;
    return `deletes ${agent} as surplus, though it is among the oldest ${this.#replicas} of ${agents.join(', ')}`;
  }

  #onMove(report: Report): string | undefined {
    const move = this.#commands.of(report, 'migrationBegin');
    if (move === undefined || this.#declaration === undefined) return undefined;
    const { agent, target, decision, drains, group } = move;
    const { capabilities, constraints, agentType: type } = this.#declaration;
    const lackOf = (node: NodeId): string | undefined =>
      whatIsMissing({ ...constraints, capabilities, name: agent, type }, this.#init.offered(node), []);
    const lack = lackOf(target);
    if (lack === undefined) return undefined;
    if (group !== undefined) return `moves ${agent} for its group to ${target}, which ${lack}`;
    // The moves of a plan have no decision: the operator has approved their targets.
    if (drains !== true || decision === undefined) return undefined;
    // Only the leader knows which nodes it suspected at that moment, and its decision lists them.
    const open = [...decision.ranked, ...decision.rejected.filter(({ reason }) => !closed.includes(reason))];
    const host = String(report.details['host']);
    const better = open.find(({ node }) => lackOf(node) === undefined && !this.#mayBeBroken(linkOf(host, node)));
    return better && `drains ${agent} to ${target}, which ${lack}, though ${better.node} suits its group`;
  }
}
