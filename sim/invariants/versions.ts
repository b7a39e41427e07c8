import type { Effect, EffectOf } from '../../node/kernel/interface/effect.ts';
import type { Event } from '../../node/kernel/interface/event.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import type { Ledger } from '../world/oracle/ledger.ts';

type Details = Record<string, unknown>;

/** The start of an agent's code. */
interface Start {
  node: NodeId;
  agent: string;
  epoch: number;
  version: number;
}

/** A rollout that is in progress. */
interface Going {
  to: unknown;
  isForward: boolean;
  /** Agents that this rollout placed in the new version. */
  placed: Set<string>;
  /** The upgraded agent that must prove stable before the next one is upgraded. */
  watched: string | undefined;
}

/**
 * In one epoch an agent runs one version of its code, the version with which the log placed it, so two versions
 * never acknowledge tasks in the same epoch. A rollout upgrades one agent at a time. A finished rollout has brought
 * all its agents to one version, except those that it reports as failed.
 */
export class OneVersion implements Checker {
  readonly name = 'anytime-one-version';
  readonly #ledger: Ledger;
  #index = 0;
  /** Starts that were seen before any node reported the placement behind them. */
  #early: Start[] = [];
  /** Rollouts in progress, by agent type. */
  readonly #rollouts = new Map<string, Going>();

  constructor(ledger: Ledger) {
    this.#ledger = ledger;
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type !== 'startAgent') return;
    const { agent, epoch, version = 1 } = effect;
    // A branch has no placement of its own.
    if (effect.identity !== undefined) return;
    const start = { node, agent, epoch, version };
    // A start does not wait for the disk, but the report of the placement does.
    if (this.#ledger.placement(agent, epoch) === undefined) this.#early.push(start);
    else this.#judgeStart(start);
  }

  #judgeStart({ node, agent, epoch, version }: Start): void {
    const placed = this.#ledger.placement(agent, epoch)?.version ?? 1;
    if (version === placed) return;
    const what = `${node} starts version ${version} of ${agent} in epoch ${epoch}`;
    throw new Violation(this.name, `${what}, which the log placed in version ${placed}`);
  }

  reported(_node: NodeId, { index, kind, details }: { index: number; kind: string; details: Details }): void {
    if (index <= this.#index) return;
    this.#index = index;
    const early = this.#early;
    this.#early = early.filter(({ epoch }) => epoch > index);
    for (const start of early) if (start.epoch <= index) this.#judgeStart(start);
    const type = String(details['type']);
    const going = this.#rollouts.get(type);
    if (kind === 'rolloutBegun' && details['since'] !== undefined) {
      this.#rollouts.set(type, { to: details['to'], isForward: true, placed: new Set(), watched: undefined });
    } else if (kind === 'agentPlaced' && details['version'] !== undefined) this.#onPlaced(details);
    else if (kind === 'agentDeleted') this.#forget(details['agent']);
    else if (kind === 'agentsRestoring') for (const agent of details['agents'] as string[]) this.#forget(agent);
    else if (going === undefined) return;
    else if (kind === 'rolloutTurned') going.isForward = false;
    else if (kind === 'rolloutSettled') going.watched = undefined;
    else if (kind === 'rolloutLeft' && going.watched === details['agent']) going.watched = undefined;
    else if (kind === 'rolloutEnded') this.#judge(type, going, details);
  }

  /** Forgets an agent that was deleted, or replaced by a restore: another one has its name then. */
  #forget(agent: unknown): void {
    for (const going of this.#rollouts.values()) {
      going.placed.delete(String(agent));
      if (going.watched === agent) going.watched = undefined;
    }
  }

  #onPlaced({ agent: placed, version }: Details): void {
    const agent = String(placed);
    const going = this.#rollouts.get(this.#ledger.agents.get(agent)?.type ?? '');
    if (going === undefined) return;
    going.placed.add(agent);
    if (!going.isForward || version !== going.to) return;
    const { watched } = going;
    if (watched !== undefined && watched !== agent) {
      throw new Violation(this.name, `${agent} is upgraded although ${watched} has not held yet`);
    }
    going.watched = agent;
  }

  #judge(type: string, { placed, watched }: Going, { to, outcome, reason, stays, left = [] }: Details): void {
    this.#rollouts.delete(type);
    const staying = new Set(stays as string[]);
    const leaving = new Set(left as string[]);
    if (outcome === 'complete' && watched !== undefined)
      throw new Violation(this.name, `the rollout of ${type} is complete although ${watched} has not held yet`);
    if (outcome === 'rolledBack' && !reason) throw new Violation(this.name, `${type} was rolled back without a reason`);
    for (const [agent, record] of this.#ledger.agents) {
      if (record.type !== type || leaving.has(agent)) continue;
      const isThere = record.version === to;
      const isWrong = outcome === 'complete' ? !isThere : placed.has(agent) && isThere !== staying.has(agent);
      if (!isWrong) continue;
      const what = `the rollout of version ${to} of ${type} ended as ${outcome}`;
      throw new Violation(this.name, `${what} with ${agent} on version ${record.version}`);
    }
  }
}

/** Number of failed preparations of an agent after which its type goes back to the earlier version. */
const failuresMax = 3;

interface RolloutDetails {
  type: string;
  agent: string;
  since?: number;
  version?: number;
  reason?: string;
}

/**
 * A rollout that cannot succeed ends: it goes back when one agent could not be prepared for the new version several
 * times in a row, whatever leaders and hosts did between the attempts.
 */
export class TurnedBack implements Checker {
  readonly name = 'anytime-turned-back';
  readonly #typeOf: (agent: string) => string | undefined;
  #index = 0;
  /** Why a host could not prepare an agent, by the log index at which the preparation began. */
  readonly #reasons = new Map<number, string>();
  /** For each type that is upgraded, the agent whose turn it is, its failed preparations, and where the last began. */
  readonly #turns = new Map<string, { agent: string; failures: number; since?: number | undefined }>();

  constructor(typeOf: (agent: string) => string | undefined) {
    this.#typeOf = typeOf;
  }

  happened(_node: NodeId, event: Event): void {
    if (event.type === 'agentPrepared' && event.reason !== '') this.#reasons.set(event.migration, event.reason);
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (index <= this.#index) return;
    this.#index = index;
    const { type, agent, since, version, reason = '' } = details as unknown as RolloutDetails;
    if (kind === 'rolloutBegun' && since !== undefined) this.#turns.set(type, { agent: '', failures: 0 });
    else if (kind === 'rolloutTurned' || kind === 'rolloutEnded') this.#turns.delete(type);
    else if (kind === 'migrationBegun' && version !== undefined) this.#begin(agent, index);
    else if (kind === 'migrationFailed' && since !== undefined) {
      const why = this.#reasons.get(since);
      const turn = this.#turns.get(this.#typeOf(agent) ?? '');
      if (turn?.since === since && why !== undefined && reason.includes(why)) turn.failures += 1;
    }
  }

  #begin(agent: string, since: number): void {
    const type = this.#typeOf(agent) ?? '';
    const turn = this.#turns.get(type);
    if (turn === undefined) return;
    if (turn.agent !== agent) this.#turns.set(type, { agent, failures: 0, since });
    else if (turn.failures >= failuresMax) {
      const what = `${agent} is prepared for a new version once more after ${turn.failures} failures`;
      throw new Violation(this.name, what);
    } else turn.since = since;
  }
}

interface NumberedStart {
  agent: string;
  epoch: number;
}

/**
 * A type keeps its code under one number, so two agents that run the same code at one time run the same version. With
 * two numbers, an upgrade would call `migrate` twice or not at all.
 */
export class OneNumber implements Checker {
  readonly name = 'anytime-one-number';
  readonly #ledger: Pick<Ledger, 'agents'>;
  /** By type and source: the last start of each version. */
  readonly #starts = new Map<string, Map<number, NumberedStart>>();

  constructor(ledger: Pick<Ledger, 'agents'>) {
    this.#ledger = ledger;
  }

  did(_node: NodeId, effect: Effect): void {
    // A branch has no placement of its own, and the versions of a container differ in their images.
    if (effect.type !== 'startAgent' || effect.identity !== undefined || effect.container !== undefined) return;
    const { agent, agentType, epoch, source, version = 1 } = effect;
    if (!this.#isPlaced(effect)) return;
    const code = `${agentType} ${source}`;
    const starts = this.#starts.get(code) ?? new Map<number, NumberedStart>();
    this.#starts.set(code, starts.set(version, { agent, epoch }));
    for (const [number, other] of starts) {
      if (number === version || !this.#isPlaced(other)) continue;
      const what = `${agent} runs version ${version} of ${agentType}`;
      throw new Violation(this.name, `${what}, and ${other.agent} runs the same code as version ${number}`);
    }
  }

  #isPlaced({ agent, epoch }: NumberedStart): boolean {
    return this.#ledger.agents.get(agent)?.placement?.epoch === epoch;
  }
}
