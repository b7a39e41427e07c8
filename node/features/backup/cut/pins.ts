import type { StoredStep } from '../../../agents/replication/replica-store.ts';
import type { Done, Outcome } from '../../../kernel/interface/operation.ts';
import { errors, refusal } from '../../../kernel/model/errors.ts';
import type { Kernel } from '../../../kernel/module.ts';
import { RecentSet } from '../../../lib/recent.ts';
import { backupErrors } from '../codes.ts';
import { backupLimits } from '../limits.ts';
import type { Input } from '../operations.ts';
import type { AgentStep } from './cut.ts';
import { CheckpointBytes, cutTimes } from './cut.ts';

/** This node's part of one attempt. */
interface Part {
  /** The coordinator's log index when the attempt began. */
  index: number;
  holdUntilMs: number;
  leaseUntilMs: number;
  /** The steps of this node's replicas when the hold began. */
  replicas: Map<string, string>;
  pins: Map<string, CheckpointBytes>;
  /** The steps of the agents that run here, and the agents whose replicas are still asked. */
  captured: Map<string, AgentStep>;
  reading: Set<string>;
  /** The `capture` that waits for these. */
  asker: { done: Done<'backupStep'>; untilMs: number } | undefined;
  /** The answer to `release`, for a repetition of it. */
  released: AgentStep[] | undefined;
}

const endedMax = 256;

const stepOf = (name: string, created: number, { epoch, sequence, state }: StoredStep): AgentStep => ({
  name,
  created,
  epoch,
  sequence,
  stateBytes: state.length,
  checksum: state.checksum,
});

/** What a node does for a backup that any node takes: it holds messages back, pins checkpoints, and serves them. */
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

  piece({ backup, agent, offset }: Input<'backupPiece'>): Outcome<'backupPiece'> {
    const pin = this.#parts.get(backup)?.pins.get(agent);
    return pin === undefined ? this.#lost() : { ok: true, result: pin.piece(offset) };
  }

  #answer(steps: AgentStep[]): Outcome<'backupStep'> {
    return { ok: true, result: { start: this.#kernel.context.start, index: this.#kernel.log.state.index, steps } };
  }

  #lost(): Outcome<never> {
    const reason = `${this.#kernel.context.profile.name} has restarted, has waited too long for the backup, or saw a node join, restart or die`;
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
    const { captured, reading, pins } = part;
    // An earlier request has been repeated or given up.
    part.asker = undefined;
    for (const instance of hosting.own()) {
      const { agent, created } = instance.assignment;
      if (captured.get(agent)?.created === created || reading.has(agent)) continue;
      reading.add(agent);
      const hasBegun = instance.readCheckpoint((step) => {
        reading.delete(agent);
        if (step !== undefined && hold.has(backup)) {
          captured.set(agent, stepOf(agent, created, step));
          pins.set(agent, new CheckpointBytes(step));
        }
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

  /** Ends the hold, and pins the replicas of the named agents that have not changed since it began. */
  #release(backup: string, part: Part, agents: readonly string[]): AgentStep[] {
    if (part.released !== undefined) return part.released;
    const { replicaStore, hold } = this.#kernel.agents;
    const released = agents.flatMap((name): AgentStep[] => {
      if (this.#replicaStep(name) !== part.replicas.get(name)) return [];
      const kept = replicaStore.storedStep(name);
      if (kept === undefined) return [{ name, created: 0, epoch: 0, sequence: 0, stateBytes: 0, checksum: 0 }];
      part.pins.set(name, new CheckpointBytes(kept));
      return [stepOf(name, 0, kept)];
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
    this.#parts.delete(backup);
    this.#ended.add(backup);
    this.#kernel.agents.hold.end(backup);
  }

  tick(): void {
    const { nowMs } = this.#kernel.context;
    for (const [backup, part] of this.#parts) {
      if (nowMs >= (part.released === undefined ? part.holdUntilMs : part.leaseUntilMs)) this.#drop(backup);
      else if (part.asker !== undefined && nowMs >= part.asker.untilMs) this.#answerCapture(part);
    }
  }
}
