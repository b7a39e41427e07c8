import { type ArchiveQuery, AuditArchive, archiveName } from '../../../node/features/observability/audit-archive.ts';
import { type AuditEntry, type AuditPage, merged } from '../../../node/features/observability/audit-trail.ts';
import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import { encodeRequester } from '../../../node/kernel/model/requester.ts';
import { fromBytes, noBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import { dropping, isCount, type Workload } from '../../harness/workload.ts';
import { RetryingClient, retried, ttlMs } from '../../world/clients.ts';
import { nodeProgram } from '../../world/node-program.ts';
import type { World } from '../../world/world.ts';

declare module '../../faults/plan.ts' {
  interface Plan {
    /** The `auditBufferMax` of a run in which a client fills the audit trail. When omitted, no archive is made. */
    auditBuffer?: number;
  }
}

const checker = 'eventually-audited';
const auditor = 'auditor';
const writesMax = 150;
const pageLimit = 25;

/** No clock of a run is wrong by so much that a change would expire. */
export const archiveProgram = nodeProgram((context) => new AuditArchive(context, Number.POSITIVE_INFINITY));

/**
 * A client that writes a key during the faults, each time under a request id of its own, and then reads the whole trail.
 *
 * Checks `eventually-audited`: each acknowledged change is in the audit trail once, whether the replicated state or the
 * archive has it, and no other change is there twice.
 */
class Auditor implements Participant {
  readonly #world: World;
  readonly #random: Random;
  readonly #hasArchive: () => boolean;
  readonly #acknowledged: string[] = [];
  #writeCount = 0;

  constructor(world: World, hasArchive: () => boolean) {
    this.#world = world;
    this.#random = world.random.fork(auditor);
    this.#hasArchive = hasArchive;
  }

  get agents(): string[] {
    return this.#hasArchive() ? [archiveName] : [];
  }

  begin(untilMs: number): void {
    const world = this.#world;
    if (world.nowMs >= untilMs || this.#writeCount >= writesMax) return;
    world.timeline.after(this.#random.between(0, 400), () => this.begin(untilMs));
    if (world.running.length === 0) return;
    const requestId = `write-${++this.#writeCount}`;
    const requester = encodeRequester({ name: auditor, tokenId: '', address: '10.0.0.9', node: 'n', requestId });
    const done = ({ outcome }: { outcome?: Outcome | undefined }) =>
      void (outcome?.ok && this.#acknowledged.push(requestId));
    world.request(
      this.#random.pick(world.running),
      { type: 'kvPut', key: auditor, value: noBytes },
      done,
      undefined,
      requester,
    );
  }

  finish(withinMs: number, isLost: (agent: string) => boolean): void {
    if (this.#hasArchive() && isLost(archiveName)) return;
    const acknowledged = [...this.#acknowledged];
    const byRequest = Map.groupBy(this.#read(withinMs), ({ requester }) => requester?.requestId);
    const missing = acknowledged.find((request) => !byRequest.has(request));
    const [doubled] = byRequest.entries().find(([, entries]) => entries.length > 1) ?? [];
    const what = missing ? `the audit trail lacks ${missing}` : doubled && `the audit trail has ${doubled} twice`;
    if (what) throw this.#world.failure(what, new Violation(checker, what));
  }

  /** Reads page after page, as the API does. */
  #read(withinMs: number): AuditEntry[] {
    const init = { world: this.#world, random: this.#random, askedAgain: retried, entryNodes: () => undefined };
    const ask = <T extends 'audit' | 'query'>(operation: Operation & { type: T }): Results[T] => {
      const outcome = new RetryingClient(init).awaitOutcome(operation, withinMs, checker);
      if (outcome.ok) return outcome.result as Results[T];
      throw this.#world.failure(outcome.error.message, new Violation(checker, outcome.error.message));
    };
    const entries: AuditEntry[] = [];
    let before: number | undefined;
    do {
      const query: ArchiveQuery = { filter: { token: auditor, before }, limit: pageLimit };
      const recent = ask({ type: 'audit', ...query, consistency: 'linearizable' });
      const pages: AuditPage[] = [recent];
      if (recent.archivedThrough > 0)
        pages.push(
          JSON.parse(fromBytes(ask({ type: 'query', agent: archiveName, question: JSON.stringify(query), ttlMs }))),
        );
      const page = merged(pages, pageLimit);
      entries.push(...page.entries);
      before = page.next;
    } while (before !== undefined);
    return entries;
  }
}

/** An audit trail that outgrows the replicated state during the faults. */
export const auditWorkload: Workload = {
  // Runs with remote agents have capacity to spare, which the archive needs as well.
  draw({ random }, { registrants }) {
    const own = random.fork('audit');
    return Boolean(registrants?.remoteAgents) && own.chance(0.5) && { auditBuffer: own.pick([4, 30]) };
  },
  validate: ({ auditBuffer }) => ({ auditBuffer: isCount(auditBuffer ?? 0, 1_000) }),
  simplifications: dropping('auditBuffer'),
  programs: () => ({ [archiveName]: archiveProgram }),
  start: ({ world, plan: { auditBuffer }, ledger }) => ({
    participants: [auditBuffer === undefined ? undefined : new Auditor(world, () => ledger.agents.has(archiveName))],
    configureNode: (init) => ({
      ...init,
      settings: { auditBufferMax: auditBuffer ?? Number.MAX_SAFE_INTEGER, ...init.settings },
    }),
  }),
};
