import type { Random } from '../../engine/random.ts';
import {
  type Action,
  callTokensMax,
  type Script,
  type SingleAction,
  type StepAction,
  scriptedFlows,
} from './script.ts';
import type { FlowSettings } from './settings.ts';

/** Where an action stands. */
export interface Listed {
  action: Action;
  /** The run that a user started. */
  root: string;
  /** The ids of the scripts with a budget that it is part of. */
  budgets: readonly string[];
}

interface Frame {
  depth: number;
  isRoot: boolean;
}

const kinds = ['step', 'step', 'step', 'stream', 'call', 'call', 'all', 'all', 'approval', 'event', 'sleep'] as const;
const depthMax = 2;

/** A chance that is missing draws nothing, so a stored plan keeps its scripts. */
type Chances = Pick<
  FlowSettings,
  'raceChance' | 'overlapChance' | 'exhaustChance' | 'abandonChance' | 'catchChance' | 'holdChance' | 'chatChance'
>;

const happens = (random: Random, chance = 0): boolean => chance > 0 && random.chance(chance);

function partsOf(action: Action): Action[] {
  if (action.kind === 'late') return [...action.early, ...action.meanwhile];
  if (action.kind === 'hold') return [action.reserve, ...action.body, action.release];
  if (action.kind === 'undo') return action.steps;
  return 'branches' in action ? action.branches.flat() : [];
}

/** The actions of a script's own run, with those inside others. */
export const actionsIn = (actions: readonly Action[]): Action[] =>
  actions.flatMap((action) => [action, ...actionsIn(partsOf(action))]);

/** Draws scripts, and lists them for the checkers. */
export class Scripts {
  readonly scripts = new Map<string, Script>();
  /** The size of the largest script, as the input in a record of a journal. */
  bytesMax = 0;
  readonly #actions = new Map<string, Listed>();
  readonly #chances: Chances;
  #count = 0;

  constructor(chances: Chances = {}) {
    this.#chances = chances;
  }

  /** Throws for an id that no script has. */
  of(id: string): Listed {
    const listed = this.#actions.get(id);
    if (listed === undefined) throw new RangeError(`no script has the action ${id}`);
    return listed;
  }

  add(script: Script, root = script.id, above: readonly string[] = []): Script {
    const budgets = 'budget' in scriptedFlows[script.flow] ? [...above, script.id] : above;
    this.scripts.set(script.id, script);
    this.bytesMax = Math.max(this.bytesMax, JSON.stringify(JSON.stringify(script)).length);
    for (const action of actionsIn(script.actions)) {
      this.#actions.set(action.id, { action, root, budgets });
      if (action.kind === 'call') this.add(action.script, root, budgets);
    }
    return script;
  }

  draw(random: Random): Script {
    if (happens(random, this.#chances.holdChance)) return this.add(this.#holding(random, `run-${++this.#count}`, 0));
    if (happens(random, this.#chances.chatChance)) return this.add(this.#chatting(random));
    const flow = random.pick(['plain', 'plain', 'narrow', 'thrifty', 'asking'] as const);
    const actions = this.#drawActions(random, 2 + random.below(3), { depth: 0, isRoot: true });
    const id = `run-${++this.#count}`;
    if (happens(random, this.#chances.catchChance))
      return this.add({ id, flow, actions: [...actions, this.#undo(id)] });
    if (!happens(random, this.#chances.abandonChance)) return this.add({ id, flow, actions });
    const branches = [actions, [this.#endlessCall(1 + random.below(depthMax))]];
    return this.add({ id, flow, actions: [{ kind: 'all', id: `all-of-${id}`, branches }], isEndless: true });
  }

  /** No step of such a run fails for good, since a run that has failed keeps its reservations for the retry. */
  #holding(random: Random, id: string, depth: number): Script {
    return { id, flow: random.pick(['plain', 'narrow']), actions: [this.#drawHold(random, depth)] };
  }

  #drawHold(random: Random, depth: number): Action {
    const steady = (): StepAction => ({ ...this.#freeStep(), isSteady: true });
    const part = (): Action => {
      const kind = depth < depthMax ? random.pick(['call', 'call', 'all', 'free', 'free'] as const) : 'free';
      const id = `${kind}-${++this.#count}`;
      if (kind === 'free') return this.#drawFree(random);
      if (kind === 'call') return { kind, id, script: this.#holding(random, `run-of-${id}`, depth + 1) };
      return { kind, id, branches: [[this.#drawHold(random, depth + 1)], [part()]] };
    };
    const body = Array.from({ length: 1 + random.below(2) }, part);
    return { kind: 'hold', id: `hold-${++this.#count}`, reserve: steady(), body, release: steady() };
  }

  #chatting(random: Random): Script {
    const id = `run-${++this.#count}`;
    const way = random.pick(['wait', 'derived', 'helper', 'sameWait'] as const);
    const chat = {
      kind: 'chat',
      id: `chat-of-${id}`,
      count: 2 + random.below(3),
      sleepMs: random.pick([10, 100, 300]),
      way,
    } as const;
    return { id, flow: 'plain', actions: [chat] };
  }

  #undo(run: string): Action {
    return { kind: 'undo', id: `undo-of-${run}`, steps: [{ ...this.#freeStep(), fails: 'caught' }, this.#freeStep()] };
  }

  /** The innermost of `depth` calls waits for an event that nobody sends. */
  #endlessCall(depth: number): Action {
    const id = `call-${++this.#count}`;
    const action: Action = depth > 1 ? this.#endlessCall(depth - 1) : { kind: 'event', id: `event-of-${id}` };
    return { kind: 'call', id, script: { id: `run-of-${id}`, flow: 'plain', actions: [action] } };
  }

  /** A short run with a step that asks a model, an event and a sleep, and perhaps a call. */
  probe(calls: boolean): Script {
    const id = `run-${++this.#count}`;
    const actions: Action[] = [
      { kind: 'step', id: `step-of-${id}`, requests: ['a'], tokens: 5 },
      { kind: 'event', id: `event-of-${id}` },
      { kind: 'sleep', id: `sleep-of-${id}`, ms: 10 },
    ];
    const script: Script = { id: `run-of-${id}`, flow: 'plain', actions: [] };
    if (calls) actions.push({ kind: 'call', id: `call-of-${id}`, script });
    return this.add({ id, flow: 'plain', actions });
  }

  /** A run with `count` calls at a time, each of which answers after `ms`. */
  fanOut(count: number, ms: number): Script {
    const branches = Array.from({ length: count }, (): Action[] => {
      const id = `call-${++this.#count}`;
      const actions: Action[] = [{ kind: 'sleep', id: `sleep-of-${id}`, ms }];
      return [{ kind: 'call', id, script: { id: `run-of-${id}`, flow: 'plain', actions } }];
    });
    const id = `run-${++this.#count}`;
    return this.add({ id, flow: 'plain', actions: [{ kind: 'all', id: `all-of-${id}`, branches }] });
  }

  #drawActions(random: Random, length: number, frame: Frame): Action[] {
    return Array.from({ length }, () => this.#drawAction(random, frame));
  }

  #drawAction(random: Random, frame: Frame): Action {
    const { depth, isRoot } = frame;
    if (depth < depthMax && happens(random, this.#chances.overlapChance))
      return random.chance(0.6) ? this.#drawLate(random, frame) : this.#drawRace(random);
    if (happens(random, this.#chances.catchChance)) return this.#drawCatch(random, frame);
    const kind = random.pick(kinds);
    const id = `${kind}-${++this.#count}`;
    if (kind === 'stream') return { kind, id, pieces: 1 + random.below(4) };
    if (kind === 'sleep') return { kind, id, ms: random.pick([10, 300, 1_500]) };
    if (kind === 'approval') return { kind, id, ...(random.chance(0.4) && { timeoutMs: random.pick([100, 600]) }) };
    // A user knows the address of a root run only.
    if (kind === 'event' && isRoot) return { kind, id };
    if (kind === 'all' && happens(random, this.#chances.raceChance)) return this.#overtakenFailure(id);
    if (kind === 'all' && depth < depthMax) {
      const branch = (): Action[] => this.#drawActions(random, 1 + random.below(2), { ...frame, depth: depth + 1 });
      return { kind, id, branches: Array.from({ length: 2 + random.below(2) }, branch) };
    }
    if (kind !== 'call' || depth >= depthMax) return this.#drawStep(random);
    const flow = random.pick(['plain', 'plain', 'narrow', 'asking'] as const);
    const actions = this.#drawActions(random, 1 + random.below(3), { depth: depth + 1, isRoot: false });
    return { kind, id, script: { id: `run-of-${id}`, flow, actions } };
  }

  /** A call that fails, or two waits for events of one name. Nobody sends events to a called run, so there both time out. */
  #drawCatch(random: Random, { isRoot }: Frame): Action {
    if (random.chance(0.5)) {
      const id = `call-${++this.#count}`;
      const actions: Action[] = [{ ...this.#freeStep(), fails: 'untilRetry' }];
      return { kind: 'call', id, script: { id: `run-of-${id}`, flow: 'plain', actions }, isCaught: true };
    }
    const id = `all-${++this.#count}`;
    const event = (): Action => {
      const timeout = (!isRoot || random.chance(0.5)) && { timeoutMs: random.pick([100, 600]) };
      return { kind: 'event', id: `event-${++this.#count}`, name: `event-of-${id}`, ...timeout };
    };
    return { kind: 'all', id, branches: random.chance(0.5) ? [[event(), event()]] : [[event()], [event()]] };
  }

  /** A step fails while other branches open one operation after the other, so some open while the failure is on its way. */
  #overtakenFailure(id: string): Action {
    const step = (): StepAction => this.#freeStep();
    const steps = (length: number): Action[] => Array.from({ length }, step);
    return { kind: 'all', id, branches: [[step(), { ...step(), fails: 'untilRetry' }], steps(3), steps(3), steps(3)] };
  }

  #freeStep(): StepAction {
    return { kind: 'step', id: `step-${++this.#count}`, requests: [], tokens: 0 };
  }

  /** A failure that is caught in the meantime has steered the function, unlike the early ones. A retry has to keep it. */
  #drawLate(random: Random, frame: Frame): Action {
    const id = `late-${++this.#count}`;
    const early = Array.from({ length: 1 + random.below(3) }, () =>
      random.chance(0.5) ? this.#drawStep(random) : this.#drawFree(random),
    );
    const caught = random.chance(0.3) ? [{ ...this.#freeStep(), fails: 'caught' } as const] : [];
    const others = this.#drawActions(random, 1 + random.below(2), { ...frame, depth: frame.depth + 1 });
    return { kind: 'late', id, early, meanwhile: [...caught, ...others, this.#freeStep()] };
  }

  #drawRace(random: Random): Action {
    const branch = (): Action[] => Array.from({ length: 1 + random.below(2) }, () => this.#drawFree(random));
    return { kind: 'race', id: `race-${++this.#count}`, branches: Array.from({ length: 2 + random.below(2) }, branch) };
  }

  /** An operation without tokens or pieces. The checkers expect all of those at the end, which drops the losers of a race. */
  #drawFree(random: Random): SingleAction {
    const kind = random.pick(['step', 'step', 'sleep', 'approval', 'call'] as const);
    const step = { ...this.#freeStep(), ...(random.chance(0.3) && this.#drawFailure(random, 'untilRetry')) };
    const id = `${kind}-${++this.#count}`;
    if (kind === 'sleep') return { kind, id, ms: random.pick([10, 100, 1_500]) };
    if (kind === 'approval') return { kind, id, timeoutMs: random.pick([100, 600]) };
    return kind === 'step' ? step : { kind, id, script: { id: `run-of-${id}`, flow: 'plain', actions: [step] } };
  }

  /** A step with a timeout asks no model, since a healthy attempt has to end in time. */
  #drawFailure(random: Random, fails: 'untilRetry' | 'caught'): Partial<StepAction> {
    if (!happens(random, this.#chances.exhaustChance)) return { fails };
    return random.chance(0.5) ? { fails, exhausts: 'retries' } : { fails, exhausts: 'timeout', requests: [] };
  }

  #drawStep(random: Random): StepAction {
    const id = `step-${++this.#count}`;
    const requests = random.pick([[], ['a'], ['a', 'b'], ['a', 'a'], ['a', 'b', 'c']]);
    const tokens = random.pick([5, 25, callTokensMax]);
    const fails = random.chance(0.2) && random.pick(['untilRetry', 'caught'] as const);
    return {
      kind: 'step',
      id,
      requests,
      tokens,
      ...(random.chance(0.6) && { outputMax: tokens + random.pick([0, 20]) }),
      ...(requests.length > 2 && { isConcurrent: true }),
      ...(fails && this.#drawFailure(random, fails)),
    };
  }
}
