import type { Report } from '../../../../node/kernel/interface/effect.ts';
import { Violation } from '../../../engine/checker.ts';
import type { CounterState } from '../../../world/counter.ts';

/**
 * How an agent has come through the loss. `survived`: its cluster was not lost. `restored`: it comes from the backup.
 * `moved`: it moved after the backup began, so the copy that is left may be from any time since the watch began.
 * `recovered`: it continues from the replica of a survivor, which may be as old.
 */
export type Fate = 'survived' | 'restored' | 'moved' | 'recovered';

/** The first period in which a task of each fate may be lost. */
const lostFrom: Record<Fate, number> = { moved: 1, recovered: 1, restored: 2, survived: Number.POSITIVE_INFINITY };

const outcomes: Readonly<Record<string, string>> = {
  intentApplied: 'applied',
  intentRefused: 'refused',
  intentUnknown: 'unknown',
};

/** The serials of a task at home, of its message to an agent at a site, and of the reply. */
export interface MessageToSite {
  cause: number;
  to: string;
  serial: number;
  reply: number;
}

/**
 * A message that the history at home has sent gets its reply, and only a site's owner may keep it from its receiver.
 * `receiver` is undefined if that agent was restored, and may lack messages that it has answered.
 */
export function wrongMessage(
  { cause, to, serial, reply }: MessageToSite,
  sender: CounterState,
  receiver: CounterState | undefined,
): string | undefined {
  if (sender.counts[cause] === undefined) return undefined;
  if (sender.counts[reply] === undefined) return `message ${serial} to ${to} has no reply`;
  const error = sender.errors?.[reply];
  if (error === 'agentUnknown') return `message ${serial} did not find ${to}`;
  const isLost = error === undefined && receiver !== undefined && receiver.counts[serial] === undefined;
  return isLost ? `${to} lacks message ${serial}, which it has answered` : undefined;
}

/**
 * An agent that stayed in its cluster loses only what the lost cluster did after its backup began. A task or a
 * directive takes effect once in the history that is left, and home learns its outcome.
 */
export class TakenOver {
  readonly name = 'eventually-taken-over';
  /** By agent and serial, the period of each acknowledged task: 0 before the watch, 1 before the backup, 2 later. */
  readonly #tasks = new Map<string, Map<string, number>>();
  #period = 1;
  /** By agent, the counts of its last state that was judged. */
  readonly #counts = new Map<string, CounterState['counts']>();
  /** By the id of a directive, the site that has carried it out, and how. */
  readonly #decided = new Map<string, { site: string; outcome: string }>();
  readonly #settled = new Map<string, string>();

  /** Notes the state of an agent when the watch begins. */
  began(agent: string, counts: CounterState['counts']): void {
    this.#counts.set(agent, counts);
    this.#tasks.set(agent, new Map(Object.keys(counts).map((serial) => [serial, 0])));
  }

  acknowledged(agent: string, serial: number): void {
    this.#tasks.get(agent)?.set(String(serial), this.#period);
  }

  backupBegins(): void {
    this.#period = 2;
  }

  /** The restored site knows nothing of the directives that the lost one carried out after its backup. */
  siteLost(site: string, inBackup: readonly string[]): void {
    for (const [id, decided] of this.#decided)
      if (decided.site === site && !inBackup.includes(id)) this.#decided.delete(id);
  }

  /** The restored home has to learn the outcomes anew. */
  homeLost(): void {
    this.#settled.clear();
  }

  atSite(site: string, { kind, details: { intentId } }: Report): void {
    if (typeof intentId !== 'string') return;
    if (this.#decided.has(intentId)) throw new Violation(this.name, `${site} carried out intent ${intentId} twice`);
    this.#decided.set(intentId, { site, outcome: kind === 'intentRefused' ? 'refused' : 'applied' });
  }

  atHome({ kind, details: { intentId } }: Report): void {
    const outcome = outcomes[kind];
    if (outcome !== undefined) this.#settled.set(String(intentId), outcome);
  }

  /** The outcome that home has of a directive; undefined while it has none. */
  outcomeOf(intent: string): string | undefined {
    return this.#settled.get(intent);
  }

  /** Why home lacks the true outcome of a directive that waited in its backup; undefined if it has all. */
  wrongIntent(pending: readonly string[]): string | undefined {
    for (const id of pending) {
      const [real, known] = [this.#decided.get(id)?.outcome, this.#settled.get(id)];
      if (real === undefined || real !== known)
        return `intent ${id} of the backup is ${real ?? 'not carried out'} at its site, and ${known ?? 'missing'} at home`;
    }
    return undefined;
  }

  /** Names a task that has taken effect once more since the watch began; undefined if there is none. */
  repeatedTask(agent: string, counts: CounterState['counts']): string | undefined {
    for (const [serial, times] of Object.entries(counts))
      if (times > (this.#counts.get(agent)?.[serial] ?? 1)) return `${agent} counted serial ${serial} ${times} times`;
    return undefined;
  }

  /** Names a task that a state must have and lacks; undefined if there is none. */
  lostTask(agent: string, fate: Fate, counts: CounterState['counts']): string | undefined {
    for (const [serial, period] of this.#tasks.get(agent) ?? [])
      if (period < lostFrom[fate] && counts[serial] === undefined)
        return `${agent} (${fate}) lacks the acknowledged serial ${serial}`;
    return undefined;
  }
}
