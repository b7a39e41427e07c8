import type { MovePhase } from '../../../../node/features/sites/model.ts';
import type { Operation, Outcome, TaskOperation } from '../../../../node/kernel/interface/operation.ts';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import type { CounterState } from '../../../../sim/world/counter.ts';
import { needs } from '../../../features/sites/pair.ts';
import { deployment } from '../../cluster.ts';
import { type Place, Sites } from '../../sites.ts';

export const roamer = 'roamer';
const pauseMs = 150;

/** A task that a counter counts under its serial. */
export const task = (agent: string, serial: number, more: object = {}): TaskOperation => ({
  type: 'task',
  agent,
  task: `task-${serial}`,
  payload: toBytes(JSON.stringify({ serial, ...more })),
  ttlMs: 30_000,
});

/** The error of an outcome as text, or `ok`. */
export const said = (outcome: Outcome | undefined): string =>
  outcome?.ok ? 'ok' : `${outcome?.error.code}: ${outcome?.error.message}`;

/** Home and its sites, with a counter at home that may move, and a client that repeats each task until it is answered. */
export class Roaming {
  readonly sites: Sites;
  readonly home: Place;
  readonly site: Place;
  /** The phases of all moves, in the order of home's log. */
  readonly phases: MovePhase[] = [];
  /** The client's tasks that have a result, and the errors that it met. */
  readonly answered: number[] = [];
  readonly errors = new Set<string>();
  #serial = 1_000;
  #asked: { state: string; outcome?: Outcome | undefined } | undefined;
  #nextMs = 0;

  constructor(seed: string, options: ConstructorParameters<typeof Sites>[1] = {}) {
    const allow = { code: true, movesIn: true, movesOut: true, ...options.allow };
    this.sites = new Sites(seed, { sites: 1, ...options, allow }).begin();
    this.home = this.sites.home;
    this.site = this.sites.site();
    let index = 0;
    this.home.world.watch({
      reported: (_node, report) => {
        if (!report.kind.startsWith('siteMove') || report.index <= index) return;
        index = report.index;
        this.phases.push(report.details['phase'] as MovePhase);
      },
    });
    this.deploy(roamer);
  }

  deploy(name: string, changes: Parameters<typeof deployment>[1] = {}, at = this.home): void {
    at.result(deployment(name, { agentType: 'roamer', source: 'roamer', ...changes }));
  }

  /** Moves an agent to a site, or home, and returns the outcome. */
  move(site: string | undefined, agent = roamer): string {
    return said(this.home.ask({ type: 'siteMove', agent, site }));
  }

  view(agent = roamer, at = this.home) {
    return at.result({ type: 'agent', agent, consistency: 'linearizable' });
  }

  state(agent = roamer, at = this.home): CounterState & { epoch: number } {
    const { epoch, state } = at.result({ type: 'state', agent, ttlMs: 30_000 });
    return { epoch, ...(JSON.parse(fromBytes(state)) as CounterState) };
  }

  /** The nodes of both sides on which the agent's code runs. */
  runsOn(agent = roamer): string[] {
    const instances = [this.home, this.site].flatMap(({ world }) => world.instances());
    return instances.filter((instance) => instance.agent === agent).map(({ node }) => node);
  }

  /** Sends a request without waiting for it. */
  send(operation: Operation) {
    const { running } = this.home.world;
    return this.home.world.request(running[this.#serial % running.length] as string, operation);
  }

  /** Lets the client work until the condition holds. Throws as soon as the agent's code runs on both sides. */
  workUntil(what: string, condition: () => boolean): void {
    for (let isOver = false; !isOver; this.#work()) {
      const needsClient = (): boolean => {
        const sides = new Set(this.runsOn().map((node) => node[0]));
        if (sides.size > 1) throw this.home.world.failure(`${roamer} runs on ${this.runsOn().join(' and ')}`);
        isOver = condition();
        return isOver || (this.#asked?.state !== 'waiting' && this.home.world.nowMs >= this.#nextMs);
      };
      this.sites.runUntil(needsClient, 120_000, what);
    }
  }

  #work(): void {
    const { nowMs } = this.home.world;
    const { state, outcome } = this.#asked ?? {};
    if (state === 'waiting' || nowMs < this.#nextMs) return;
    if (outcome?.ok) this.answered.push(this.#serial++);
    else if (outcome !== undefined) this.errors.add(outcome.error.code);
    this.#asked = this.send(task(roamer, this.#serial));
    this.#nextMs = nowMs + pauseMs;
  }

  /** Lets the client have this many more answers. */
  progress(tasks: number): void {
    const wanted = this.answered.length + tasks;
    this.workUntil(`${tasks} more answers`, () => this.answered.length >= wanted);
  }

  /** The answered tasks that the state does not have exactly once. */
  miscounted(): number[] {
    const { counts } = this.state();
    return this.answered.filter((serial) => counts[serial] !== 1);
  }
}

/** Deploys `envoy-1` at a site, and waits until home knows that it answers. */
export function deployAt({ home, sites }: Roaming, site: string): void {
  const order = { kind: 'deploy', ...needs, agentType: 'envoy', source: 'envoy', group: 'envoy', replicas: 1 } as const;
  home.result({ type: 'siteOrder', site, order });
  sites.poll(
    () =>
      home
        .result({ type: 'site', site })
        .status?.agents.some(({ id, status }) => id === 'envoy-1' && status === 'active') === true,
  );
}
