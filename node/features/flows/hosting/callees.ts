import { ConclaveError } from '../../../kernel/model/errors.ts';
import type { Journal } from '../journal/journal.ts';
import type { Callee } from '../journal/lifecycle.ts';
import type { Run } from '../journal/run.ts';
import { type FlowAgentEntry, findFlow, takesRuns } from '../model/directory.ts';
import type { Failure } from '../model/executor-protocol.ts';
import type { RunSettings } from '../model/manifest.ts';
import type { FlowPorts } from './ports.ts';

/** What another agent said of its load counts for this long. */
const reportKeptMs = 5_000;
const reportsMax = 1_024;

/** Chooses the agent for a call: one that answers, with the fewest runs to execute, on the node with the fewest calls. */
export class Callees {
  readonly #journal: Journal;
  readonly #ports: Pick<FlowPorts, 'types' | 'nowMs'>;
  readonly #reports = new Map<string, { busy: number; atMs: number }>();
  /** Among equals, the agents take turns. */
  #turn = 0;

  constructor(journal: Journal, ports: Pick<FlowPorts, 'types' | 'nowMs'>) {
    this.#journal = journal;
    this.#ports = ports;
  }

  /** `busy`: the number of runs that the agent had to execute. */
  onReport(agent: string, busy: number): void {
    if (this.#reports.size >= reportsMax) this.#reports.clear();
    this.#reports.set(agent, { busy, atMs: this.#ports.nowMs() });
  }

  /** With `settings`, the flow is in the caller's own code, and the callee gets that version. */
  choose(caller: Run, { name, settings }: { name: string; settings?: RunSettings }): Callee | Failure {
    const types = this.#ports.types();
    const { type, agent } = this.#journal;
    const own = types.find((each) => each.type === type)?.agents ?? [];
    const callerCreated = own.find(({ id }) => id === agent)?.created ?? 0;
    if (settings !== undefined) {
      const { id = agent, created = 0 } = this.#idlest(own) ?? {};
      return { agent: id, created, type, flow: name, code: caller.start.code, settings, callerCreated };
    }
    const found = findFlow(types, name);
    if (found instanceof ConclaveError)
      return {
        name: 'FlowUnknown',
        message: `${found.message} A retry does not repeat this call, so start a new run.`,
      };
    const { id = '', created = 0 } = this.#idlest(found.agents) ?? {};
    return {
      agent: id,
      created,
      type: found.type,
      flow: found.flow.name,
      code: found.manifest.code,
      settings: found.flow,
      callerCreated,
    };
  }

  /** A call cannot be repeated, so a retired agent takes it if the type has no other. */
  #idlest(ofType: readonly FlowAgentEntry[]): FlowAgentEntry | undefined {
    const all = ofType.some(takesRuns) ? ofType.filter(takesRuns) : ofType;
    const answering = all.filter(({ host }) => host !== undefined);
    const agents = answering.length > 0 ? answering : all;
    const callsAt = this.#journal.counters.all('calls');
    const callsOn = new Map<string | undefined, number>();
    for (const { id, host } of agents) callsOn.set(host, (callsOn.get(host) ?? 0) + (callsAt.get(id) ?? 0));
    const loadOf = ({ id }: FlowAgentEntry): number => {
      const report = this.#reports.get(id);
      const reported = report !== undefined && this.#ports.nowMs() - report.atMs < reportKeptMs ? report.busy : 0;
      return Math.max(reported, callsAt.get(id) ?? 0);
    };
    const first = ++this.#turn % agents.length;
    const byLoad = (a: FlowAgentEntry, b: FlowAgentEntry): number =>
      loadOf(a) - loadOf(b) || (callsOn.get(a.host) ?? 0) - (callsOn.get(b.host) ?? 0);
    let best: FlowAgentEntry | undefined;
    for (const agent of [...agents.slice(first), ...agents.slice(0, first)]) {
      if (best === undefined || byLoad(agent, best) < 0) best = agent;
    }
    return best;
  }
}
