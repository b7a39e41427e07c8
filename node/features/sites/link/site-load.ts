import type { LoadBoard } from '../../../kernel/membership/load-board.ts';
import type { MemberTable } from '../../../kernel/state/member-table.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import type { Changes } from '../../../lib/change-feed.ts';
import type { SiteLoad } from '../model/account.ts';

/** Fractions are added up as whole millionths, so that taking a report out again leaves no rounding error. */
const million = 1_000_000;

/** The sum of the loads of a site's living members. It reads only the members and reports that have changed. */
export class SiteLoadSum {
  readonly #members: MemberTable;
  readonly #loads: LoadBoard;
  readonly #changes: readonly Changes[];
  readonly #counted = new Map<NodeId, SiteLoad>();
  readonly #sum: SiteLoad = { cpu: 0, memoryBytes: 0, tasksPerS: 0, queueDepth: 0 };

  constructor(members: MemberTable, loads: LoadBoard) {
    this.#members = members;
    this.#loads = loads;
    this.#changes = [members.watch(), loads.watch()];
  }

  read(): SiteLoad {
    for (const changes of this.#changes) for (const node of changes.take(this.#counted)) this.#count(node);
    return { ...this.#sum, cpu: this.#sum.cpu / million, tasksPerS: this.#sum.tasksPerS / million };
  }

  #count(node: NodeId): void {
    const before = this.#counted.get(node);
    if (before !== undefined) this.#add(before, -1);
    this.#counted.delete(node);
    const load = this.#members.get(node)?.membership === 'alive' ? this.#loads.of(node) : undefined;
    if (load === undefined) return;
    this.#add(load, 1);
    this.#counted.set(node, load);
  }

  #add({ cpu, memoryBytes, tasksPerS, queueDepth }: SiteLoad, sign: 1 | -1): void {
    this.#sum.cpu += sign * Math.round(cpu * million);
    this.#sum.memoryBytes += sign * memoryBytes;
    this.#sum.tasksPerS += sign * Math.round(tasksPerS * million);
    this.#sum.queueDepth += sign * queueDepth;
  }
}
