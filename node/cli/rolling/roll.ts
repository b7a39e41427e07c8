// Gives the nodes of a running cluster another program or other settings. For one node after the other: drain, replace,
// wait until the cluster tolerates the loss of a node again, undo the drain. The journal has the step that is under way.
import { setTimeout as delay } from 'node:timers/promises';
import { type Fleet, FleetError, type FleetNode, isRemoved, type OnProgress } from '../../../docker/fleet.ts';
import type { NodeSetup } from '../../../docker/upgrade/node-setup.ts';
import type { planJson } from '../../http/json/plan-json.ts';
import { readToken } from '../client/access.ts';
import { Client } from '../client/client.ts';
import { isHealthy, lastOutputOf, timeoutMsDefault } from '../local-cluster/bring-up.ts';
import type { Home } from '../local-cluster/home.ts';
import { refreshNetworkKey } from '../local-cluster/home-keys.ts';
import { signer } from '../local-cluster/token.ts';
import { forgetUnusedPrograms, noteInJournal, readJournal, type Step } from '../local-cluster/upgrade-journal.ts';
import { CallRefused } from '../output/command-error.ts';
import { namesText } from '../output/program-text.ts';
import {
  isOut,
  memberOf,
  type Status,
  type Watch,
  watch,
  wellnessCheck,
  whyMembersUnwell,
  whyNotThere,
} from './wellness.ts';

/** A cluster that is not well within this time is not only between two reports. */
const checkWithinMs = 20_000;
/** With `allowPause`, a drain that moves nothing for this long has moved all that it can. */
const stallMs = 3_000;
const startPollMs = 100;
const votersMin = 3;
const failuresToldMax = 3;
const exitCodes = { timedOut: 124, interrupted: 130 };

export interface RollOptions {
  fleet: Fleet;
  home: Home;
  /** Default: CONCLAVE_TOKEN, else one that is signed with the key in the home. */
  token?: string | undefined;
  /** Also replaces nodes whose agents or votes no other node can take. */
  allowPause?: boolean | undefined;
  /** Time limit for each wait; that of a drain starts again while agents move. */
  timeoutMs?: number | undefined;
  onProgress?: OnProgress;
  signal?: AbortSignal;
}

export interface Change {
  before: NodeSetup;
  after: NodeSetup;
}

/** What differs between an upgrade and a change of settings. */
export interface Goal {
  /** Returns the setup that a node is to get; undefined if the node has it. */
  wanted(setup: NodeSetup): NodeSetup | undefined;
  /** Runs before each node is stopped. Throws `FleetError` if the goal can no longer be reached. */
  check?(status: Status): Promise<void>;
  /** What the nodes get, as in "node-1 has …". */
  name: string;
  /** How to go on or back after a stop. */
  advice: string;
  /** Whether the change undoes an upgrade, which may have made the cluster unwell. */
  isBack?: boolean | undefined;
}

/** Thrown when a rolling change has stopped on its way. The message has the state of the cluster. */
export class RollStopped extends FleetError {}

/**
 * Replaces the nodes of a fleet one after the other. The caller has the claim of the home.
 *
 * The cluster knows nothing of an upgrade: a node cannot replace its own container without the engine's socket. The
 * steps use ordinary routes, so scripts can take them, too. A node that does not come back gets its former setup again.
 * The other nodes stay as they are, since a mixed cluster works.
 */
export class Roll {
  readonly #options: RollOptions;
  /** Without a given token, the signer is made at the first request: stopped nodes need none, and a joined host has no key. */
  #token: string | (() => Promise<string>) | undefined;
  /** The setups of all nodes that were not removed, that of an interrupted step included. */
  readonly setups: readonly NodeSetup[];
  #step: Step | undefined;
  /** Agents that did not run before the first step. `check` finds them, unless they were set from an earlier run. */
  excused: ReadonlySet<string> | undefined;
  /** Whether the nodes go back although agents are unwell: only the last replacement may end their trouble. */
  #ignoresAgents = false;
  #whyUnwell = this.#newCheck();
  #position = '';

  private constructor(options: RollOptions, token: string | undefined, setups: NodeSetup[], step?: Step) {
    this.#options = options;
    this.#token = token;
    this.setups = setups;
    this.#step = step;
  }

  static async open(options: RollOptions): Promise<Roll> {
    const { fleet, home, token = process.env['CONCLAVE_TOKEN'] || undefined } = options;
    const removed = (await fleet.list()).filter(isRemoved).map(({ name }) => name);
    const noted = (await readJournal(home)).step;
    const step = noted && !removed.includes(noted.before.name) ? noted : undefined;
    const setups = (await fleet.replacer.setups()).filter(({ name }) => !removed.includes(name));
    if (step !== undefined && !setups.some(({ name }) => name === step.before.name)) setups.push(step.before);
    if (setups.length > 0) return new Roll(options, token === undefined ? undefined : readToken(token), setups, step);
    throw new FleetError(
      `There is no cluster "${fleet.name}" here that "up" or "join" made. Nothing was changed. Name one with "--name"; ` +
        'docs/operate/upgrades.md has the steps for other nodes.',
    );
  }

  async client(): Promise<Client> {
    const nodes = await this.#options.fleet.list();
    const running = nodes.filter(({ state }) => state === 'running');
    this.#token ??= await signer(this.#options.home);
    return new Client(
      (running.length > 0 ? running : nodes).map(({ admin }) => admin),
      this.#token,
    );
  }

  /** The nodes that do not have their goal, and the one whose step was interrupted. */
  changesFor({ wanted }: Goal): Change[] {
    return this.setups.flatMap((before) => {
      const after = wanted(before) ?? (this.#isResumed(before) ? before : undefined);
      return after === undefined ? [] : [{ before, after }];
    });
  }

  #newCheck(): (status: Status) => string[] {
    if (this.#ignoresAgents) return whyMembersUnwell;
    return wellnessCheck(({ id }) => this.excused?.has(id) ?? true);
  }

  #isResumed({ name }: NodeSetup): boolean {
    return this.#step?.before.name === name;
  }

  /**
   * Checks that the changes can be made, and returns them in their order as of now. Changes nothing. An interrupted step
   * is not checked: its node may be down, and finishing the step is what makes the cluster well.
   */
  async check(changes: readonly Change[], goal: Goal): Promise<Change[]> {
    const { fleet, allowPause } = this.#options;
    const isNeeded = (node: FleetNode): boolean => !isRemoved(node) && node.name !== this.#step?.before.name;
    const down = (await fleet.list()).filter((node) => isNeeded(node) && (node.state !== 'running' || !node.connected));
    if (down.length > 0) {
      throw new FleetError(
        `Not all nodes run (${namesText(down.map(({ name }) => name))}), so no other node can be spared. Nothing was changed. ` +
          `"conclave up ${Math.max(...this.setups.map(({ number }) => number))} --name ${fleet.name}" starts them.`,
      );
    }
    this.#ignoresAgents = Boolean(goal.isBack && allowPause) && !(await this.#firstLook(true)).ok;
    this.#whyUnwell = this.#newCheck();
    const seen = await this.#firstLook(this.#step === undefined);
    if (!seen.ok && this.#step !== undefined) return this.#inOrder(changes, undefined);
    if (!seen.ok) {
      const next = this.excused === undefined ? this.#wayBack(goal) : ` ${goal.advice}`;
      throw new FleetError(
        `The cluster is not well: ${seen.reasons}. Nothing was changed. "conclave verify --name ${fleet.name}" says what to do.${next}`,
      );
    }
    this.excused ??= new Set(seen.status.agents.filter(isOut).map(({ id }) => id));
    await goal.check?.(seen.status);
    const pause = allowPause || this.#step !== undefined ? undefined : await this.#whyPause(changes, seen.status);
    if (pause === undefined) return this.#inOrder(changes, seen.status);
    throw new FleetError(
      `A node cannot be restarted without a pause: ${pause}. Nothing was changed. Add a node, or accept with ` +
        '"--allow-pause" that tasks wait or fail meanwhile.',
    );
  }

  #wayBack({ isBack }: Goal): string {
    return isBack && !this.#options.allowPause ? ' With "--allow-pause" it goes back although agents are unwell.' : '';
  }

  /** Waits briefly for the leader's status, and with `mustBeWell` for a cluster that is well. */
  #firstLook(mustBeWell: boolean) {
    const { timeoutMs = timeoutMsDefault } = this.#options;
    const missing = (status: Status | undefined) => (status && mustBeWell ? this.#whyUnwell(status) : []);
    return this.#watch({ withinMs: Math.min(checkWithinMs, timeoutMs), missing });
  }

  async #whyPause(changes: readonly Change[], status: Status): Promise<string | undefined> {
    const voters = status.nodes.filter(({ voter }) => voter).map(({ name }) => name);
    const spare = status.nodes.filter(({ status: shown }) => shown === 'active').length;
    if (spare < votersMin && changes.some(({ before }) => voters.includes(before.name)))
      return `fewer than ${votersMin} nodes are active, and the others are no majority without it`;
    const client = await this.client();
    for (const { name } of changes.map(({ before }) => before)) {
      const { unplaced } = await client.post<ReturnType<typeof planJson>>('/plan', { kind: 'drain', node: name });
      const [first] = unplaced.filter(({ agent }) => !this.excused?.has(agent));
      if (first !== undefined) return `${first.agent} cannot leave ${name} (${first.reason})`;
    }
    return undefined;
  }

  /** The leader is last, so that the leadership moves only once. A drained node is first, as it has nothing to move. */
  #inOrder(changes: readonly Change[], status: Status | undefined): Change[] {
    const rankOf = ({ before }: Change): number => {
      const member = status && memberOf(status, before.name);
      return this.#isResumed(before) ? 0 : member?.leader ? 3 : member?.drain ? 1 : 2;
    };
    return changes.toSorted((a, b) => rankOf(a) - rankOf(b));
  }

  /** Takes the steps. `changes`: as `check` returned them. Throws `RollStopped` once a node was touched. */
  async run(changes: readonly Change[], goal: Goal): Promise<string[]> {
    const { fleet, home, onProgress = () => {} } = this.#options;
    await this.prepare(changes);
    const done: string[] = [];
    let left = [...changes];
    try {
      for (let [change] = left; change !== undefined; [change] = left) {
        this.#position = `${done.length + 1} of ${changes.length}, ${change.before.name}`;
        const status = await this.#takeStep(change, goal);
        done.push(change.before.name);
        left = this.#inOrder(left.slice(1), status);
      }
    } catch (error) {
      throw await this.#stopped(error, goal, `${goal.advice}${this.#wayBack(goal)}`);
    }
    await forgetUnusedPrograms(
      home,
      (await fleet.replacer.setups()).map(({ build }) => build),
    );
    onProgress({ phase: 'nodes', text: `${namesText(done)} ${done.length === 1 ? 'has' : 'have'} ${goal.name}` });
    return done;
  }

  /** Whether none of the nodes to change runs, as after `down`, and no drain of an interrupted step is left to undo. */
  async areStopped(changes: readonly Change[]): Promise<boolean> {
    if (changes.length === 0 || this.#step?.wasDrained === false) return false;
    const changing = new Set(changes.filter(({ before, after }) => after !== before).map(({ before }) => before.name));
    const nodes = await this.#options.fleet.list();
    return nodes.every(({ name, state }) => !changing.has(name) || state === 'exited');
  }

  /**
   * Starts stopped nodes with their new setups, after `prepare`. Waits for no majority, since the other hosts may still be
   * stopped. A node that ends does not keep the others down: `RollStopped` is thrown when all were tried.
   */
  async startStopped(changes: readonly Change[], goal: Goal): Promise<string[]> {
    const { fleet, home, signal, onProgress } = this.#options;
    const failures: string[] = [];
    try {
      // The journal has room for one step, so the interrupted one is first.
      for (const { after } of this.#inOrder(changes, undefined)) {
        signal?.throwIfAborted();
        onProgress?.({ phase: 'nodes', text: `${after.name}: starting with ${goal.name}` });
        // A container that is lost in this step comes back with its new program, which may have migrated its disk.
        await noteInJournal(home, { step: { before: after, wasDrained: true } });
        await fleet.replacer.replace(after);
        await noteInJournal(home, { step: undefined });
        const failure = await this.#whyNotLive(after.name);
        if (failure !== undefined) failures.push(failure);
      }
      if (failures.length > 0) throw new FleetError(failures.slice(0, failuresToldMax).join('\n'), 70);
    } catch (error) {
      throw await this.#stopped(error, goal, goal.advice);
    }
    return changes.map(({ before }) => before.name);
  }

  async #whyNotLive(name: string): Promise<string | undefined> {
    const { fleet, timeoutMs = timeoutMsDefault, signal } = this.#options;
    const deadlineMs = performance.now() + timeoutMs;
    for (;;) {
      const node = await this.#nodeOf(name);
      if (node?.state === 'running' && (await isHealthy(node.admin, 'live'))) return undefined;
      if (node?.state === 'exited' || performance.now() > deadlineMs) {
        const what = node?.state === 'exited' ? 'ended' : 'does not answer';
        return `${name} ${what}. Its last output:\n${await lastOutputOf(fleet, name)}`;
      }
      await delay(startPollMs, undefined, signal && { signal });
    }
  }

  async #stopped(error: unknown, goal: Goal, advice: string): Promise<RollStopped> {
    const isInterrupted = this.#options.signal?.aborted;
    const cause = isInterrupted ? new FleetError('Interrupted.', exitCodes.interrupted) : (error as Error);
    const text = `${cause.message}\n${await this.#stateText(goal)} ${advice}`;
    return new RollStopped(text, cause instanceof FleetError ? cause.exitCode : 1, { cause });
  }

  /** Does for all nodes what may fail or take long, before the first one is drained or stopped. */
  async prepare(changes: readonly Change[]): Promise<void> {
    const { fleet, home, onProgress = () => {}, signal } = this.#options;
    const nodes = await fleet.list();
    const told = new Set<string>();
    const tellOnce: OnProgress = (progress) => {
      if (!told.has(progress.text)) onProgress(progress);
      told.add(progress.text);
    };
    for (const { before, after } of changes) {
      if (nodes.some(({ name }) => name === before.name)) await fleet.replacer.keepProgram(before.name);
      await fleet.replacer.prepare(after, tellOnce, signal);
    }
    await refreshNetworkKey(home, nodes);
  }

  /** Returns the status with which the cluster was well afterwards. */
  async #takeStep({ before, after }: Change, goal: Goal): Promise<Status> {
    const { fleet, home, allowPause } = this.#options;
    const { name } = before;
    // The node of an interrupted step may be down, or may not have its container yet.
    const isRunning = (await this.#nodeOf(name))?.state === 'running';
    const isUp = this.#step === undefined || (isRunning && (await this.#whyNotBack(name)) === undefined);
    // The setup that an earlier command gave this node may be what keeps the cluster unwell.
    const former = this.#step?.before;
    const isRepair = former !== undefined && (goal.wanted(former) === undefined || former.build !== before.build);
    if (this.#step === undefined) {
      const status = await this.#untilWell('before its drain');
      this.#step = { before, wasDrained: Boolean(memberOf(status, name)?.drain) };
      await noteInJournal(home, { step: this.#step });
    }
    if (after !== before || !isUp) {
      if (isUp) await this.#drain(name, goal, isRepair);
      this.#tell('being replaced');
      const failure = await fleet.replacer.replace(after).then(
        () => this.#whyNotBack(name),
        (error: Error) => `${name} could not be started: ${error.message}`,
      );
      if (failure !== undefined) throw await this.#putBack(failure);
    }
    this.#whyUnwell = this.#newCheck();
    // Agents that only this node can take run again only when its drain is undone.
    if (!allowPause) await this.#untilWell('after its start');
    await this.#endStep();
    return this.#untilWell('after its start');
  }

  /**
   * With `allowPause`, the drain need not complete. `isRepair`: the node may be the cause of the agents' trouble, so that
   * trouble is no reason to wait, and the node stays drained after a failure.
   */
  async #drain(name: string, goal: Goal, isRepair: boolean): Promise<void> {
    const { allowPause, timeoutMs = timeoutMsDefault } = this.#options;
    await (await this.client()).post(`/nodes/${name}/drain`, {});
    this.#tell('being drained');
    const missing = (status: Status | undefined): string[] => {
      const drain = status && memberOf(status, name)?.drain;
      if (status === undefined || drain?.done) return [];
      return drain ? [drain.waits_for.slice(0, 3).join('; ') || 'the leader'] : ['a drain, which was undone'];
    };
    const left = (status: Status): number => {
      const { agents = 0, states = 0 } = memberOf(status, name)?.drain ?? {};
      return agents + states;
    };
    try {
      const drained = await this.#watch({ withinMs: allowPause ? stallMs : timeoutMs, missing, left });
      if (!drained.ok && !allowPause)
        throw new FleetError(`${name} was not drained in time; it waits for ${drained.reasons}.`, exitCodes.timedOut);
      // Another node may have failed meanwhile, or the cluster version may have risen.
      const status = await this.#untilWell('after its drain', isRepair ? whyMembersUnwell : this.#whyUnwell);
      await goal.check?.(status);
    } catch (error) {
      if (!isRepair) await this.#endStep().catch(() => {});
      throw error;
    }
  }

  /** Waits for a node that was started. Says why it is not a ready member; undefined when it is. */
  async #whyNotBack(name: string): Promise<string | undefined> {
    const { fleet, timeoutMs = timeoutMsDefault } = this.#options;
    const ended = new AbortController();
    const missing = async (status: Status | undefined): Promise<string[]> => {
      if ((await this.#nodeOf(name))?.state === 'exited') ended.abort();
      if (!(await this.#isReady(name))) return ['it is not ready'];
      return [status && whyNotThere(status, name)].filter((reason) => reason !== undefined);
    };
    const { signal = ended.signal } = this.#options;
    const seen = await this.#watch({
      withinMs: timeoutMs,
      missing,
      signal: AbortSignal.any([signal, ended.signal]),
    }).catch((error: unknown) => (ended.signal.aborted ? undefined : Promise.reject(error)));
    if (seen?.ok) return undefined;
    const code = (await this.#nodeOf(name))?.exitCode;
    const what = seen
      ? `is not back after ${timeoutMs / 1_000} s: ${seen.reasons}`
      : `ended${code === undefined ? '' : ` with code ${code}`}`;
    return `${name} ${what}. Its last output:\n${await lastOutputOf(fleet, name)}`;
  }

  /** Gives a node that did not come back its former setup, so that the cluster does not stay one node short. */
  async #putBack(failure: string): Promise<FleetError> {
    const { before } = this.#step as Step;
    this.#tell('not well, and is put back');
    const again = await this.#options.fleet.replacer.replace(before).then(
      () => this.#whyNotBack(before.name),
      (error: Error) => error.message,
    );
    if (again !== undefined) return new FleetError(`${failure}\nIt could not be put back as it was: ${again}`, 70);
    await this.#endStep();
    return new FleetError(`${failure}\n${before.name} was put back as it was, and is a member again.`, 70);
  }

  async #endStep(): Promise<void> {
    const { before, wasDrained } = this.#step as Step;
    const client = await this.client();
    if (!wasDrained) {
      await client.delete(`/nodes/${before.name}/drain`).catch(async (error: unknown) => {
        // An interrupted command may have undone the drain already.
        const isUndone =
          error instanceof CallRefused &&
          (await client.getFromLeader<{ drain: unknown }>(`/nodes/${before.name}/drain`)).drain === null;
        if (!isUndone) throw error;
      });
    }
    this.#step = undefined;
    await noteInJournal(this.#options.home, { step: undefined });
  }

  async #untilWell(when: string, whyUnwell = this.#whyUnwell): Promise<Status> {
    const { timeoutMs = timeoutMsDefault } = this.#options;
    const seen = await this.#watch({
      withinMs: timeoutMs,
      missing: (status) => (status ? whyUnwell(status) : []),
    });
    if (seen.ok) return seen.status;
    throw new FleetError(
      `Stopped at ${this.#position}: the cluster is not well ${when}: ${seen.reasons}.`,
      exitCodes.timedOut,
    );
  }

  #watch(what: Omit<Watch, 'client'>) {
    return watch({ client: () => this.client(), signal: this.#options.signal, ...what });
  }

  #tell(text: string): void {
    this.#options.onProgress?.({ phase: 'nodes', text: `${this.#position}: ${text}` });
  }

  async #nodeOf(name: string): Promise<FleetNode | undefined> {
    return (await this.#options.fleet.list()).find((node) => node.name === name);
  }

  async #isReady(name: string): Promise<boolean> {
    const node = await this.#nodeOf(name);
    return node?.state === 'running' && (await isHealthy(node.admin, 'ready'));
  }

  /** Says which nodes have reached the goal, and which are down or still drained. */
  async #stateText({ name: goal, wanted }: Goal): Promise<string> {
    const { fleet } = this.#options;
    const nodes = await fleet.list().catch((): FleetNode[] => []);
    const setups = await fleet.replacer.setups().catch((): NodeSetup[] => []);
    const names = this.setups.map(({ name }) => name);
    const reached = setups.filter((setup) => wanted(setup) === undefined).map(({ name }) => name);
    const lists: [string, string[]][] = [
      [`With ${goal}`, reached],
      ['Not yet', names.filter((name) => !reached.includes(name))],
      ['Down', names.filter((name) => nodes.find((node) => node.name === name)?.state !== 'running')],
      ['Still drained', this.#step ? [this.#step.before.name] : []],
    ];
    return lists.flatMap(([title, own]) => (own.length > 0 ? [`${title}: ${namesText(own)}.`] : [])).join(' ');
  }
}
