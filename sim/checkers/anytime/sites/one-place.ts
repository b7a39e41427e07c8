import type { Write } from '../../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Observer, Violation } from '../../../engine/checker.ts';
import type { Ledger } from '../../../oracle/ledger.ts';
import { ResultsOnDisk } from '../../../oracle/results-on-disk.ts';
import { namesake, ownAgent, type SitesChecker } from './sites-checker.ts';

interface Knowledge {
  nowMs(): number;
  ledgerOf(cluster: string): Pick<Ledger, 'placement'>;
}

/** A task that an instance has run, and the holders that have its result in that epoch. */
interface Run {
  atMs: number;
  holders: Set<NodeId>;
}

/** A time in which an agent worked at one cluster: from its first step there to its last. */
interface Stay {
  cluster: string;
  /** Numbers the agents of that name at that cluster: one that comes back is another one there. */
  visit: number;
  fromMs: number;
  toMs: number;
}

/**
 * An agent works at home or at one site, never at two clusters: between two of its steps at one cluster it takes none at
 * another, unless it has moved away and back. Only steps on a majority of the holders count, since these may be
 * acknowledged; an instance that is fenced may still run tasks in vain.
 */
export class OnePlace implements SitesChecker {
  readonly name = 'anytime-one-place';
  readonly #knowledge: Knowledge;
  readonly #stays = new Map<string, Stay[]>();

  constructor(knowledge: Knowledge) {
    this.#knowledge = knowledge;
  }

  at(cluster: string): Observer {
    const runs = new Map<string, Run>();
    const disks = new ResultsOnDisk(({ task, tries }) => (tries === undefined ? task : undefined));
    /** By agent, the log indexes at which an agent of that name was deleted. */
    const deletions = new Map<string, Set<number>>();
    const onKept = (node: NodeId, agent: string, epoch: number, task: string): void => {
      const key = `${agent} ${epoch} ${task}`;
      const run = runs.get(key);
      const holders = run && this.#knowledge.ledgerOf(cluster).placement(agent, epoch)?.holders;
      if (run?.holders.add(node) === undefined || holders === undefined) return;
      if (holders.filter((holder) => run.holders.has(holder)).length <= holders.length / 2) return;
      runs.delete(key);
      const visit = [...(deletions.get(agent) ?? [])].filter((index) => index < epoch).length;
      this.#onStep(agent, { cluster, visit, fromMs: run.atMs, toMs: run.atMs });
    };
    return {
      happened: (_node, event) => {
        if (event.type !== 'taskRan' || event.agent === ownAgent || event.agent === namesake) return;
        runs.set(`${event.agent} ${event.epoch} ${event.task}`, { atMs: this.#knowledge.nowMs(), holders: new Set() });
      },
      durable: (node, writes: readonly Write[]) =>
        disks.durable(node, writes, (agent, epoch, tasks) => {
          for (const task of tasks) onKept(node, agent, epoch, task);
        }),
      reported: (_node, { index, kind, details: { agent } }) => {
        if (kind === 'agentDeleted') deletions.set(String(agent), new Set(deletions.get(String(agent))).add(index));
      },
    };
  }

  #onStep(agent: string, step: Stay): void {
    const stays = this.#stays.get(agent) ?? [];
    this.#stays.set(agent, stays);
    const stay = stays.find(({ cluster, visit }) => cluster === step.cluster && visit === step.visit) ?? step;
    if (stay === step) stays.push(step);
    stay.fromMs = Math.min(stay.fromMs, step.fromMs);
    stay.toMs = Math.max(stay.toMs, step.toMs);
    const other = stays.find((each) => each.cluster !== stay.cluster && overlap(each, stay));
    if (other !== undefined) throw new Violation(this.name, `${agent} worked ${textOf(stay)}, and ${textOf(other)}`);
  }
}

const overlap = (one: Stay, other: Stay): boolean => one.fromMs <= other.toMs && other.fromMs <= one.toMs;

const textOf = ({ cluster, fromMs, toMs }: Stay): string =>
  `at ${cluster} from ${fromMs.toFixed(0)} to ${toMs.toFixed(0)} ms`;
