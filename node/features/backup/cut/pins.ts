import type { PinnedRows } from '../../../agents/replication/replica.ts';
import type { Done, Outcome } from '../../../kernel/interface/operation.ts';
import { errors, refusal } from '../../../kernel/model/errors.ts';
import type { Kernel } from '../../../kernel/module.ts';
import { RecentSet } from '../../../lib/recent.ts';
import { pieceAt } from '../../../lib/rows/piece.ts';
import { unlessDamaged } from '../../../lib/rows/rows.ts';
import { backupErrors } from '../codes.ts';
import { backupLimits } from '../limits.ts';
import type { Input } from '../operations.ts';
import type { AgentStep } from './cut.ts';
import { cutTimes } from './cut.ts';

/** This node's part of one attempt. */
interface Part {
  /** The coordinator's log index when the attempt began. */
  index: number;
  holdUntilMs: number;
  leaseUntilMs: number;
  /** Whether the disk had room when the hold began. */
  hadRoom: boolean;
  /** The steps of this node's replicas when the hold began. */
  replicas: Map<string, string>;
  pins: Map<string, PinnedRows>;
  /** The steps of the agents that run here, and the agents whose replicas are still asked. */
  captured: Map<string, AgentStep>;
  reading: Set<string>;
  /** The `capture` that waits for these. */
  asker: { done: Done<'backupStep'>; untilMs: number } | undefined;
  /** The answer to `release`, for a repetition of it. */
  released: AgentStep[] | undefined;
}

const endedMax = 256;

function pin({ pins }: Part, name: string, created: number, pinned: PinnedRows): AgentStep {
  pins.get(name)?.release();
  pins.set(name, pinned);
  return { name, created, ...pinned.position, stateBytes: pinned.bytes };
}

/** What a node does for a backup that any node takes: it holds messages back, pins rows, and serves them. */
export class Pins {
  readonly #kernel: Kernel<unknown>;
  readonly #parts = new Map<string, Part>();
  /** The latest attempts that ended: a `hold` that comes late must not begin one again. */
  readonly #ended = new RecentSet(endedMax);

  constructor(kernel: Kernel<unknown>) {
    this.#kernel = kernel;
  }

  step({ backup, step, agents, index }: Input<'backupStep'>, done: Done<'backupStep'>): void {
    if (step === 'drop') {
      this.#drop(backup);
      return done(this.#answer([]));
    }
    if (step === 'hold' && !this.#parts.has(backup) && !this.#ended.has(backup)) {
      const max = backupLimits.pinnedMax;
      if (this.#parts.size >= max) return done(refusal(errors.backlogFull({ what: 'backups', max })));
      this.#hold(backup, index);
      // The request may have been delayed beyond a restart of its sender.
      this.onMembersChanged();
    }
    const part = this.#parts.get(backup);
    if (part === undefined) return done(this.#lost());
    part.leaseUntilMs = this.#kernel.context.nowMs + backupLimits.leaseMs;
    if (step === 'capture' && part.released === undefined) this.#capture(backup, part, done);
    else done(this.#answer(step === 'release' ? this.#release(backup, part, agents) : []));
  }

  /** A replica that meets damage has itself repaired, so the next backup finds it whole. */
  piece({ backup, agent, from }: Input<'backupPiece'>): Outcome<'backupPiece'> {
    const { profile, settings } = this.#kernel.context;
    const pinned = this.#parts.get(backup)?.pins.get(agent);
    if (pinned === undefined) return this.#lost();
    const piece = unlessDamaged(() => pieceAt(pinned.rows, from, settings.copyPieceBytes));
    if (piece !== undefined) return { ok: true, result: piece };
    const reason = `its replica on ${profile.name} is damaged, and is being repaired`;
    return refusal(backupErrors.backupFailed({ reason }));
  }

  #answer(steps: AgentStep[]): Outcome<'backupStep'> {
    return { ok: true, result: { start: this.#kernel.context.start, index: this.#kernel.log.state.index, steps } };
  }

  #lost(): Outcome<never> {
    const reason = `${this.#kernel.context.profile.name} has restarted, has waited too long for the backup, is short of disk space, or saw a node join, restart or die`;
    return refusal(backupErrors.backupFailed({ reason }));
  }

  #replicaStep(agent: string): string | undefined {
    const step = this.#kernel.agents.replicaStore.stepOf(agent);
    return step?.epoch ? `${step.epoch} ${step.sequence}` : undefined;
  }

  #hold(backup: string, index: number): void {
    const { context } = this.#kernel;
    const { replicaStore, hold } = this.#kernel.agents;
    const replicas = new Map<string, string>();
    for (const agent of replicaStore.agents()) {
      const step = this.#replicaStep(agent);
      if (step !== undefined) replicas.set(agent, step);
    }
    this.#parts.set(backup, {
      index,
      holdUntilMs: context.nowMs + cutTimes(context.settings).holdMs,
      leaseUntilMs: 0,
      hadRoom: this.#hasRoom,
      replicas,
      pins: new Map(),
      captured: new Map(),
      reading: new Set(),
      asker: undefined,
      released: undefined,
    });
    hold.begin(backup);
  }

  /** Pins the newest step of each agent that runs here and has no pin yet, once that step is acknowledged. */
  #capture(backup: string, part: Part, done: Done<'backupStep'>): void {
    const { context } = this.#kernel;
    const { hosting, hold } = this.#kernel.agents;
    const { captured, reading } = part;
    // An earlier request has been repeated or given up.
    part.asker = undefined;
    for (const instance of hosting.own()) {
      const { agent, created } = instance.assignment;
      if (captured.get(agent)?.created === created || reading.has(agent)) continue;
      reading.add(agent);
      const hasBegun = instance.readRows((pinned) => {
        reading.delete(agent);
        if (pinned !== undefined && hold.has(backup)) captured.set(agent, pin(part, agent, created, pinned));
        else pinned?.release();
        if (reading.size === 0) this.#answerCapture(part);
      });
      if (!hasBegun) reading.delete(agent);
    }
    part.asker = { done, untilMs: context.nowMs + cutTimes(context.settings).readMs };
    if (reading.size === 0) this.#answerCapture(part);
  }

  #answerCapture(part: Part): void {
    const { asker, captured } = part;
    part.asker = undefined;
    asker?.done(this.#answer([...captured.values()]));
  }

  /** Ends the hold, and pins the replicas of the named agents that are complete and unchanged since it began. */
  #release(backup: string, part: Part, agents: readonly string[]): AgentStep[] {
    if (part.released !== undefined) return part.released;
    const { replicaStore, hold } = this.#kernel.agents;
    const released = agents.flatMap((name): AgentStep[] => {
      const replica = replicaStore.get(name);
      if (this.#replicaStep(name) !== part.replicas.get(name) || replica?.isComplete === false) return [];
      if (replica?.tip === undefined) return [{ name, created: 0, epoch: 0, sequence: 0, stateBytes: 0, checksum: 0 }];
      const pinned = replica.pin();
      return pinned === undefined ? [] : [pin(part, name, 0, pinned)];
    });
    part.released = released;
    part.replicas.clear();
    hold.end(backup);
    return released;
  }

  /**
   * Ends the holds of attempts during which a member has joined, restarted or died. Such an attempt has to fail, and its
   * coordinator may no longer be there to end it.
   */
  onMembersChanged(): void {
    const { members } = this.#kernel.log.state;
    for (const [backup, { index, released }] of this.#parts)
      if (released === undefined && members.values().some(({ since }) => since > index)) this.#drop(backup);
  }

  #drop(backup: string): void {
    for (const pinned of this.#parts.get(backup)?.pins.values() ?? []) pinned.release();
    this.#parts.delete(backup);
    this.#ended.add(backup);
    this.#kernel.agents.hold.end(backup);
  }

  get #hasRoom(): boolean {
    return !this.#kernel.agents.loads.fullDisks.has(this.#kernel.context.self);
  }

  /**
   * Under a pin, the database's write-ahead log grows with every write, so a backup gives way before it fills the disk. One
   * that began on a full disk goes on: little is written there, and the operator may want it before deleting anything.
   */
  tick(): void {
    const { nowMs } = this.#kernel.context;
    for (const [backup, part] of this.#parts) {
      const isOverdue = nowMs >= (part.released === undefined ? part.holdUntilMs : part.leaseUntilMs);
      if (isOverdue || (part.pins.size > 0 && part.hadRoom && !this.#hasRoom)) this.#drop(backup);
      else if (part.asker !== undefined && nowMs >= part.asker.untilMs) this.#answerCapture(part);
    }
  }
}
