import { type ConclaveError, errors } from '../../../kernel/model/errors.ts';
import { newestOf } from '../model/directory.ts';
import type { FlowPorts } from './ports.ts';

/** By then the host knows the agent itself, or the agent was deleted again. */
const toldKeptMs = 600_000;

/**
 * Keeps an entry node that does not know all agents of the type from starting a run here: one of the others may have a run
 * with that id. The host may lag as well, but an entry node that starts a run at a newer agent asks the older ones first,
 * and tells them what it knows. Agents are compared by the log index of their creation.
 */
export class StartFence {
  readonly #agent: string;
  readonly #type: string;
  readonly #ports: Pick<FlowPorts, 'types' | 'nowMs'>;
  #told = { newest: 0, untilMs: 0 };

  constructor({ agent, type }: { agent: string; type: string }, ports: Pick<FlowPorts, 'types' | 'nowMs'>) {
    this.#agent = agent;
    this.#type = type;
    this.#ports = ports;
  }

  /** An entry node knows of an agent with this index. */
  raise(newest: number): void {
    if (newest >= this.#newestTold()) this.#told = { newest, untilMs: this.#ports.nowMs() + toldKeptMs };
  }

  /** The refusal of a start whose entry node knows the agents up to `known`; undefined if the run may start. */
  check(known: number): { error: ConclaveError; newest: number } | undefined {
    const agents = this.#ports.types().find(({ type }) => type === this.#type)?.agents ?? [];
    const newest = Math.max(newestOf(agents), this.#newestTold());
    if (known >= newest) return undefined;
    const why = 'the node that was asked does not know all agents of the type yet';
    return { error: errors.agentNotReady({ agent: this.#agent, why }), newest };
  }

  #newestTold(): number {
    return this.#ports.nowMs() < this.#told.untilMs ? this.#told.newest : 0;
  }
}
