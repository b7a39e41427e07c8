import { isStep, type Run } from '../../../../node/features/flows/journal/run.ts';
import { flowLimits } from '../../../../node/features/flows/model/limits.ts';
import type { RunDetail } from '../../../../node/features/flows/model/views.ts';
import { Violation } from '../../../engine/checker.ts';
import { eventValueOf, type FactOf, type FlowChecker, marksIn } from '../facts.ts';
import { type Action, brokenName, exhaustedOptions } from '../script.ts';
import { actionsIn, type Scripts } from '../scripts.ts';

/** The serial number of a run in the lines of a journal, with its id where it starts. */
const startOrEnd = /^(\d+) \{"t":"(?:ended"|started".*?"id":"([^"]+)")/gm;
const unanswered = JSON.stringify({ approved: false, by: null });
const timedOut = '"TimeoutError"';

/**
 * Each action gives what the outside has given, a run's result is made of exactly these values, and its tokens are those
 * of its steps and calls, with the share of lost reservations. An agent forgets only runs that have ended.
 */
export class RightResult implements FlowChecker {
  readonly name = 'eventually-right-result';
  /** The latest time that any clock has shown. */
  latestMs = 0;
  readonly #scripts: Scripts;
  readonly #values = new Map<string, string>();
  /** The step that produced each mark. */
  readonly #producers = new Map<string, string>();
  /** By action: the earliest time on a clock at which a function asked for it. */
  readonly #askedMs = new Map<string, number>();
  /** By action: the key of its operation. */
  readonly #keys = new Map<string, string>();
  /** By the value of an event: the action that has taken it. */
  readonly #takers = new Map<string, string>();
  /** By step: the attempts that have begun. */
  readonly #attempts = new Map<string, number>();
  /** By root run. */
  readonly #tokens = new Map<string, { paid: number; kept: number }>();
  /** By root run and mark: what the reservations count that may have been lost with their hosts. */
  readonly #risks = new Map<string, Map<string, number>>();
  /** The same without the settlements, which a backup may lack. */
  readonly #everAtRisk = new Map<string, Map<string, number>>();
  /** By agent and serial number. A replaced host may have given a number to another run. */
  readonly #ids = new Map<string, string[]>();
  readonly #ended = new Set<string>();

  constructor(scripts: Scripts) {
    this.#scripts = scripts;
  }

  /**
   * The checker for a new cluster with a backup of this one. The backup may lack answers that were checkpointed here.
   */
  continued(): RightResult {
    const next = new RightResult(this.#scripts);
    next.latestMs = this.latestMs;
    for (const [action, value] of this.#values) next.#values.set(action, value);
    for (const [mark, step] of this.#producers) next.#producers.set(mark, step);
    for (const [action, askedMs] of this.#askedMs) next.#askedMs.set(action, askedMs);
    for (const [step, attempts] of this.#attempts) next.#attempts.set(step, attempts);
    for (const [run, { paid }] of this.#tokens) next.#tokens.set(run, { paid, kept: 0 });
    for (const [run, risks] of this.#everAtRisk) next.#risks.set(run, new Map(risks));
    for (const [serial, ids] of this.#ids) next.#ids.set(serial, ids);
    for (const run of this.#ended) next.#ended.add(run);
    return next;
  }

  produced({ step, value }: FactOf<'produced'>): void {
    this.#producers.set(value, step);
  }

  tried({ step }: FactOf<'tried'>): void {
    this.#attempts.set(step, (this.#attempts.get(step) ?? 0) + 1);
  }

  asked({ at, action, key }: FactOf<'asked'>): void {
    this.#keys.set(action, key);
    this.#askedMs.set(action, Math.min(at.wallMs, this.#askedMs.get(action) ?? at.wallMs));
  }

  saw({ at, action: id, value }: FactOf<'saw'>): void {
    this.#values.set(id, value);
    if (!this.#isRight(this.#scripts.of(id).action, value))
      throw new Violation(this.name, `${id} gives ${value} on ${at.node}, after ${this.#tookMs(id)} ms at most`);
  }

  #isRight(action: Action, value: string): boolean {
    const isProduced = (): boolean => this.#producers.get(marksIn(value)[0] ?? '') === action.id;
    switch (action.kind) {
      case 'step':
        if (action.fails !== 'caught') return isProduced();
        return (
          value === `"${brokenName}"` &&
          (this.#attempts.get(action.id) ?? 0) > (action.exhausts ? exhaustedOptions[action.exhausts].retries : 0)
        );
      case 'stream':
        return isProduced() && marksIn(value).length === action.pieces;
      case 'call':
        return value === (action.isCaught ? `"${brokenName}"` : this.#resultOf(action.script.actions));
      case 'event':
        return value === timedOut ? this.#hasTimedOut(action) : this.#takeEvent(action, value);
      case 'sleep':
        return this.#tookMs(action.id) >= action.ms;
      case 'approval':
        return value === unanswered ? this.#hasTimedOut(action) : marksIn(value).length > 0;
      case 'race':
        return action.branches.some((branch, index) => value === `[${index},${this.#resultOf(branch)}]`);
      case 'all':
      case 'hold':
      case 'chat':
      case 'late':
      case 'undo':
        return true;
    }
  }

  /** Whether the value was sent under the action's name, and no other action has had it. */
  #takeEvent({ id, name }: { id: string; name?: string }, value: string): boolean {
    const taker = this.#takers.get(value) ?? id;
    this.#takers.set(value, taker);
    const all = actionsIn(this.#scripts.scripts.get(this.#scripts.of(id).root)?.actions ?? []);
    const namesakes = all.filter((each) => each.kind === 'event' && (each.name ?? each.id) === (name ?? id));
    return taker === id && namesakes.some((each) => value === eventValueOf(each.id));
  }

  #hasTimedOut({ id, timeoutMs = Number.POSITIVE_INFINITY }: { id: string; timeoutMs?: number }): boolean {
    return this.#tookMs(id) >= timeoutMs;
  }

  /** An upper bound, which is loose if clocks differ. */
  #tookMs(action: string): number {
    return this.latestMs - (this.#askedMs.get(action) ?? 0);
  }

  #resultOf(actions: readonly Action[]): string {
    const valueOf = (action: Action): string | undefined => {
      if (action.kind === 'all') return `[${action.branches.map((branch) => this.#resultOf(branch))}]`;
      if (action.kind === 'hold') return this.#resultOf(action.body);
      if (action.kind === 'late') return this.#resultOf([...action.meanwhile, ...action.early]);
      return this.#values.get(action.id);
    };
    return `[${actions.map(valueOf)}]`;
  }

  paid({ step, tokens }: FactOf<'paid'>): void {
    this.#tokensOf(this.#scripts.of(step).root).paid += tokens;
  }

  answerKept({ step, tokens }: FactOf<'answerKept'>): void {
    this.#tokensOf(this.#scripts.of(step).root).kept += tokens;
  }

  atRisk({ step, answer, lostTokens }: FactOf<'atRisk'>): void {
    const { root } = this.#scripts.of(step);
    for (const risks of lostTokens > 0 ? [this.#risks, this.#everAtRisk] : [this.#risks])
      risks.set(root, (risks.get(root) ?? new Map<string, number>()).set(answer, lostTokens));
  }

  #tokensOf(run: string): { paid: number; kept: number } {
    const tokens = this.#tokens.get(run) ?? { paid: 0, kept: 0 };
    this.#tokens.set(run, tokens);
    return tokens;
  }

  succeeded({ detail }: FactOf<'succeeded'>): void {
    const { id, result, usage } = detail;
    const actions = this.#scripts.scripts.get(id)?.actions ?? [];
    for (const action of actionsIn(actions)) this.#judgeWait(action, detail);
    const expected = this.#resultOf(actions);
    if (result !== expected) throw new Violation(this.name, `${id} has the result ${result} instead of ${expected}`);
    const { paid, kept } = this.#tokensOf(id);
    const lost =
      this.#risks
        .get(id)
        ?.values()
        .reduce((sum, tokens) => sum + tokens, 0) ?? 0;
    if (usage.tokens < kept || usage.tokens > paid + lost)
      throw new Violation(this.name, `${id} counts ${usage.tokens} tokens; ${paid} were paid, and ${kept} kept`);
  }

  /** By the times in its own journal, a wait has lasted as long as the function asked, whatever the clocks show. */
  #judgeWait(action: Action, { steps }: RunDetail): void {
    const { id } = action;
    const hasTimedOut = [unanswered, timedOut].includes(this.#values.get(id) ?? '');
    const ms =
      action.kind === 'sleep' ? action.ms : hasTimedOut && 'timeoutMs' in action ? action.timeoutMs : undefined;
    const { openedMs = 0, closedMs } = steps.find(({ key }) => key === this.#keys.get(id)) ?? {};
    if (ms !== undefined && closedMs !== undefined && closedMs < openedMs + ms)
      throw new Violation(this.name, `${id} has ended after ${closedMs - openedMs} of ${ms} ms`);
  }

  stored({ agent, text }: FactOf<'stored'>): void {
    for (const [, serial, id] of text.matchAll(startOrEnd)) {
      const ids = this.#ids.get(`${agent} ${serial}`) ?? [];
      if (id === undefined) for (const each of ids) this.#ended.add(each);
      else this.#ids.set(`${agent} ${serial}`, [...ids, id]);
    }
  }

  forgotten({ agent, run }: FactOf<'forgotten'>): void {
    if (!this.#ended.has(run)) throw new Violation(this.name, `${agent} has lost ${run}, which had not ended`);
  }
}

/**
 * A run is cancelled at most as often as its user has asked, and does not go on as if it had not. It fails as `Crashed`
 * only if it, or a run below it, was in enough executors that crashed.
 */
export class ExplainedEnds implements FlowChecker {
  readonly name = 'anytime-explained-end';
  /** By run. */
  readonly #cancels: Map<string, number>;
  readonly #crashes: Map<string, number>;
  /** By run: the positions at which it was found cancelled. */
  readonly #cancelledAt = new Map<string, Set<number>>();

  /** `before`: the checker of the cluster whose backup this one continues. */
  constructor(before?: ExplainedEnds) {
    this.#cancels = new Map(before && before.#cancels);
    this.#crashes = new Map(before && before.#crashes);
  }

  cancelSent({ run }: FactOf<'cancelSent'>): void {
    this.#cancels.set(run, (this.#cancels.get(run) ?? 0) + 1);
  }

  cancelAnswered({ run, result }: FactOf<'cancelAnswered'>): void {
    const answer = result.ok ? result.run.status : result.error.code;
    // The records of a cancellation count against the limits of the journal like any others.
    if (result.ok && answer === 'failed' && result.run.error?.name === 'LimitExceeded') return;
    // The run may have ended otherwise, and may be forgotten since.
    if (!['cancelled', 'cancelling', 'runRefuses', 'runUnknown'].includes(answer))
      throw new Violation(this.name, `the answer to the cancellation of ${run} is "${answer}"`);
  }

  crashed({ runs }: FactOf<'crashed'>): void {
    for (const run of runs) this.#crashes.set(run, (this.#crashes.get(run) ?? 0) + 1);
  }

  ended({ detail: { id, status, error, position } }: FactOf<'ended'>): void {
    if (status === 'cancelled') this.#judgeCancelled(id, position);
    else if (error?.name === 'Crashed') this.#judgeCrashed(id);
  }

  #judgeCancelled(run: string, position: number): void {
    const positions = (this.#cancelledAt.get(run) ?? new Set<number>()).add(position);
    this.#cancelledAt.set(run, positions);
    const sent = this.#cancels.get(run) ?? 0;
    if (positions.size > sent)
      throw new Violation(this.name, `${run} was cancelled ${positions.size} times, after ${sent} requests`);
  }

  #judgeCrashed(root: string): void {
    // The id of a called run begins with that of its root.
    const counts = [...this.#crashes].map(([run, count]) => (run.split('.')[0] === root ? count : 0));
    const most = Math.max(0, ...counts);
    if (most < flowLimits.crashesMax)
      throw new Violation(this.name, `${root} has failed as Crashed after ${most} crashes at most`);
  }
}

/**
 * In a new cluster, no step runs again that the backup has as completed, and a replay gets the backup's value. Every run
 * that was unfinished in the backup ends, and no run is missing.
 */
export class RestoredRuns implements FlowChecker {
  readonly name = 'eventually-resumed';
  /** The runs of the backup that have not been seen to end. */
  readonly unfinished: Set<Run>;
  /** By the name of the step, which is the id of its action. */
  readonly #completed = new Map<string, unknown>();
  readonly #runs: readonly Run[];
  /** The runs that have ended in the new cluster, by agent and serial number. */
  readonly #ended = new Set<string>();

  constructor(runs: readonly Run[]) {
    this.#runs = runs;
    this.unfinished = new Set(runs.filter(({ end }) => end === undefined));
    for (const operation of runs.flatMap(({ operations }) => [...operations.values()])) {
      const { name, closed } = operation;
      // A retry may repeat a step that has failed.
      if (isStep(operation) && closed !== undefined && closed.error === undefined)
        this.#completed.set(name, closed.value);
    }
  }

  tried({ at, step }: FactOf<'tried'>): void {
    if (this.#completed.has(step))
      throw new Violation(this.name, `${step} is completed in the backup, and ${at.node} does it again`);
  }

  saw({ at, action, value }: FactOf<'saw'>): void {
    const kept = this.#completed.get(action) ?? value;
    if (kept !== value)
      throw new Violation(this.name, `${action} has ${kept} in the backup, and gives ${value} on ${at.node}`);
  }

  stored({ agent, text }: FactOf<'stored'>): void {
    for (const [, serial, id] of text.matchAll(startOrEnd)) if (id === undefined) this.#ended.add(`${agent} ${serial}`);
  }

  /** A run keeps the retention of the old cluster, so it may go soon after its end. */
  forgotten({ agent, run }: FactOf<'forgotten'>): void {
    const known = this.#runs.find((each) => each.agent === agent && each.id === run);
    if (known?.end !== undefined || this.#ended.has(`${agent} ${known?.serial}`)) return;
    throw new Violation(this.name, `${run} is in the backup, and the restored ${agent} does not have it`);
  }

  /** Takes the answer of the new cluster to a query for an unfinished run. */
  found(run: Run, detail: Pick<RunDetail, 'endedMs'> | null): void {
    if (detail === null) this.forgotten({ type: 'forgotten', agent: run.agent, run: run.id });
    if (detail === null || detail.endedMs !== undefined) this.unfinished.delete(run);
  }
}
