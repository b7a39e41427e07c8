import { resultOf } from '../../../../node/agents/tasks/result-table.ts';
import { noRows } from '../../../../node/lib/rows/rows.ts';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { Random } from '../../../../sim/engine/random.ts';
import type { Plan } from '../../../../sim/faults/plan.ts';
import { backupOf } from '../../../../sim/workloads/backup/backup-operator.ts';
import { ConsistentCut } from '../../../../sim/workloads/backup/consistent-cut.ts';
import { type Taken, type TakenBackup, takeBackup } from '../../../../sim/workloads/backup/restorer.ts';
import { ownStateOf, type SavedAgent } from '../../../../sim/workloads/backup/saved-agent.ts';
import { mailboxIn } from '../../../agents/tasks/mailbox-in.ts';
import { Cluster, deployment } from '../../cluster.ts';

/** A parcel on its way along a route of agents; `at` is the place of the agent that has it. */
interface Hop {
  id: string;
  route: string[];
  at: number;
}

const encode = (value: unknown): Uint8Array => toBytes(JSON.stringify(value));
const nameOf = ({ id, at }: Hop): string => `${id}/${at}`;

/** Notes each parcel in its state, and sends it on. A task without a route makes the state larger by its text. */
const relay: Program = {
  start(_context, state = encode([])) {
    let own = state;
    return {
      state,
      handle(payload) {
        const hop = JSON.parse(fromBytes(payload)) as Hop;
        own = toBytes(`${fromBytes(own).slice(0, -1)}${own.length > 2 ? ',' : ''}${fromBytes(payload)}]`);
        const to = hop.route[hop.at + 1];
        const send = to === undefined ? [] : [{ to, task: { ...hop, at: hop.at + 1 } }];
        return { ok: true, value: encode(null), state: own, outputs: encode({ send, timers: [] }) };
      },
    };
  },
};

function contentOf(saved: SavedAgent) {
  const { rows } = saved;
  const hops = JSON.parse(fromBytes(ownStateOf(saved))) as Hop[];
  return { hops, names: new Set(hops.map(nameOf)), outbox: mailboxIn(rows).letters, rows };
}

/** A cluster of agents that pass parcels to each other. */
export class Relays {
  readonly cluster: Cluster;
  readonly agents: string[] = [];
  readonly random: Random;
  /** The first hops whose tasks were acknowledged. */
  readonly acknowledged: Hop[] = [];
  readonly #cuts = new ConsistentCut((agent) => this.agents.includes(agent));
  #parcels = 0;

  constructor(seed: string, plan: Partial<Plan> = {}, isLost?: Parameters<Cluster['loseEvents']>[0]) {
    this.random = new Random(seed);
    this.cluster = new Cluster(seed, plan, { agents: 1, clients: 0 }, { relay });
    if (isLost) this.cluster.loseEvents(isLost);
    this.cluster.begin().world.watch(this.#cuts);
    for (const agent of 'abcde') this.add(agent);
  }

  add(agent: string): void {
    this.cluster.ask(this.cluster.leader, deployment(agent, { agentType: 'relay', source: 'simulated' }));
    this.sendAndWait({ route: [agent] });
    this.agents.push(agent);
  }

  send({ route, padding }: { route: string[]; padding?: string }, entry?: string): Hop {
    const { world } = this.cluster;
    const hop = { id: `p${this.#parcels++}`, route, at: 0, padding };
    const task = { type: 'task', agent: route[0] ?? '', task: hop.id, payload: encode(hop), ttlMs: 5_000 } as const;
    world.request(
      entry ?? this.random.pick(world.running),
      task,
      ({ outcome }) => outcome?.ok && this.acknowledged.push(hop),
    );
    return hop;
  }

  sendAndWait(parcel: { route: string[]; padding?: string }): void {
    const hop = this.send(parcel);
    this.cluster.world.runUntil(() => this.acknowledged.includes(hop), 5_000, `the answer to ${hop.id}`);
  }

  sendSome(count: number): void {
    for (let i = 0; i < count; i++)
      this.send({ route: Array.from({ length: 5 }, () => this.random.pick(this.agents)) });
  }

  /** Takes a backup, and checks it if it succeeds. `meanwhile` is called when it has been asked for. */
  take(entry: string, { partial = false, meanwhile = (): void => undefined } = {}): Taken {
    const { world } = this.cluster;
    const before = [...this.acknowledged];
    let taken: Taken | undefined;
    takeBackup(world, entry, (outcome) => (taken = outcome), partial);
    meanwhile();
    world.runUntil(() => taken !== undefined, 60_000, 'the end of the backup');
    if (taken?.ok) this.#cuts.judge(backupOf(taken.backup));
    if (taken?.ok && taken.backup.cut.missing.length === 0) this.#check(taken.backup, before);
    return taken as Taken;
  }

  /** What a restored cluster needs so that every parcel passes each place of its route exactly once. */
  #check({ checkpoints }: TakenBackup, acknowledged: readonly Hop[]): void {
    const contents = new Map(this.agents.map((agent) => [agent, contentOf(checkpoints.get(agent) as SavedAgent)]));
    const has = (hop: Hop): boolean => contents.get(hop.route[hop.at] ?? '')?.names.has(nameOf(hop)) === true;
    const wrong = acknowledged
      .filter((hop) => !has(hop))
      .map((hop) => `${nameOf(hop)} was acknowledged, and is missing`);
    for (const { hops, outbox } of contents.values()) {
      for (const hop of hops) {
        const next = { ...hop, at: hop.at + 1 };
        const message = outbox.find(({ task }) => nameOf(task as Hop) === nameOf(next));
        if (hop.at > 0 && !has({ ...hop, at: hop.at - 1 })) wrong.push(`${nameOf(hop)} has arrived, and was not sent`);
        if (next.at < hop.route.length && !has(next) && message === undefined) wrong.push(`${nameOf(next)} is lost`);
        if (message !== undefined && has(next) && !resultOf(contents.get(message.to)?.rows ?? noRows, message.id))
          wrong.push(`${nameOf(next)} would arrive twice`);
      }
    }
    if (wrong.length > 0) throw new Error(`the backup is no consistent cut: ${wrong.join('; ')}`);
  }
}
