import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Command } from 'commander';
import type * as Simulator from '../../../sim/main.ts';
import type { Done, Job, Outcome, Progress } from '../../../sim/run/job.ts';
import type { Session } from '../client/session.ts';
import { addSimOptions, type Given, readSimOptions, readTextFile, type SimOptions } from '../options/sim-options.ts';
import { UsageError } from '../output/command-error.ts';
import { onInterrupt } from '../output/interrupt.ts';
import { type Console, colors, exitCodes } from '../output/output.ts';
import { StatusLine } from '../output/progress-view.ts';
import { faultsText, guestsText, marksText, nodesText, summaryText, violationText } from '../output/sim-text.ts';
import { quoted } from '../output/terminal-text.ts';
import { bundle, noteAgentFile } from '../packaging/bundle.ts';
import { loadBundle } from './load-bundle.ts';
import { Swarm } from './swarm.ts';
import { readVersion } from './version.ts';

const shrinkRunsMax = 400;
const shrinkForMs = 60_000;

/** Registers `conclave sim`. The simulator is a separate bundle, which is loaded when needed. */
export function registerSimCommand(program: Command, session: Session): void {
  const command = addSimOptions(program.command('sim'));
  command.action((given: Given) =>
    session.run(async ({ json }) => {
      const simulator = await loadBundle<typeof Simulator>('sim.mjs');
      if (given.faults === 'list') return void session.console.out.write(`${faultsText(simulator)}\n`);
      if (given.agent !== undefined) noteAgentFile(given.agent, session.console);
      const options = await readSimOptions(given, simulator);
      const run = new SimCommand(simulator, options, json === true, session.console);
      session.exitCode = await run.run();
    }),
  );
}

/** One call of `conclave sim`: runs the simulation, shows its result, and saves failed runs. */
class SimCommand {
  readonly #simulator: typeof Simulator;
  readonly #options: SimOptions;
  readonly #json: boolean;
  readonly #console: Console;
  readonly #status: StatusLine;
  readonly #pool: ReturnType<typeof Simulator.createPool>;
  #isInterrupted = false;

  constructor(simulator: typeof Simulator, options: SimOptions, json: boolean, console: Console) {
    this.#simulator = simulator;
    this.#options = options;
    this.#json = json;
    this.#console = console;
    this.#status = new StatusLine(console, !json);
    this.#pool = simulator.createPool();
  }

  async run(): Promise<number> {
    const listening = onInterrupt(() => {
      this.#isInterrupted = true;
      void this.#pool.close();
    });
    try {
      const { replay, scenario, runs } = this.#options;
      if (replay !== undefined) return await this.#replay(replay);
      if (scenario !== undefined) return await this.#scenario(scenario);
      this.#warnOfImpossibleFaults();
      return runs === 1 ? await this.#single() : await this.#swarm();
    } catch (error) {
      if (!this.#isInterrupted) throw error;
      return this.#sayInterrupted();
    } finally {
      listening.dispose();
      this.#status.clear();
      await this.#pool.close();
    }
  }

  #sayInterrupted(): number {
    this.#status.clear();
    if (this.#json) this.#print({ ok: false, error: { message: 'interrupted before the run was over' } });
    else this.#say('Interrupted before the end of the run, so it has no result. The seed is above.');
    return exitCodes.interrupted;
  }

  #draw(seed: number): ReturnType<typeof Simulator.drawPlan> {
    const { consensus, sites, flows, wishes } = this.#options;
    const { drawPlan, drawConsensusPlan, drawSitesPlan, drawFlowsPlan } = this.#simulator;
    if (flows) return drawFlowsPlan(String(seed), wishes);
    if (sites) return drawSitesPlan(String(seed), wishes);
    return (consensus ? drawConsensusPlan : drawPlan)(String(seed), wishes);
  }

  // ---- one run ----

  async #single(): Promise<number> {
    const { seed, modules, command } = this.#options;
    const again = `${command} --seed ${seed}`;
    const plan = this.#draw(seed);
    this.#say(colors.bold(`Seed ${seed}`) + ` · ${nodesText(plan)}, ${plan.faultsMs / 1_000} s of faults`);
    const outcome = await this.#perform({ type: 'run', plan, modules, record: true, command: again });
    return this.#show(outcome, again);
  }

  async #scenario(file: string): Promise<number> {
    const { seed, modules, wishes, command } = this.#options;
    if (!existsSync(file)) throw new UsageError(`There is no file ${file}. Nothing was run.`);
    const code = await bundle(file);
    const url = `data:text/javascript;base64,${Buffer.from(code).toString('base64')}`;
    const again = `${command} --scenario ${quoted(file)} --seed ${seed}`;
    this.#say(colors.bold(`Seed ${seed}`));
    const { guests } = wishes;
    const job: Job = { type: 'scenario', url, seed: String(seed), modules, guests, record: true, command: again };
    return this.#show(await this.#perform(job), again, false);
  }

  async #replay(file: string): Promise<number> {
    const replay = this.#readReplay(file);
    const { plan, expected } = replay;
    const again = `npx conclave sim --replay ${quoted(file)}`;
    this.#say(colors.bold(`Seed ${plan.seed}, from ${file}`));
    const outcome = await this.#perform({ type: 'run', ...replay, record: true, command: again });
    const { differs } = outcome;
    if (differs !== undefined && !this.#json) {
      const { afterStep, untilStep } = differs;
      const where = afterStep < untilStep ? `: it differs between its steps ${afterStep + 1} and ${untilStep}` : '';
      this.#say(colors.yellow(`This is no longer the same run${where}.`));
      if (differs.line !== undefined) this.#say(`  There it does now: ${differs.line}`);
    } else if (expected !== undefined) this.#say(`The same run, to the same event (hash ${expected.hash}).`);
    return this.#show(outcome, again, false);
  }

  #readReplay(file: string) {
    const text = readTextFile(file);
    try {
      return this.#simulator.readReplay(text, this.#program, this.#options.force);
    } catch (error) {
      if (error instanceof this.#simulator.ReplayRefused) throw new UsageError(`${file}: ${error.message}`);
      throw error;
    }
  }

  get #program(): { version: string; hash: string } {
    return { version: readVersion(), hash: this.#simulator.programHash() };
  }

  async #show(outcome: Outcome, again: string, keep = true): Promise<number> {
    this.#status.clear();
    const { verdict, story = [] } = outcome;
    const found = keep && verdict.violation ? await this.#keep(outcome) : undefined;
    const report = this.#writeReport(outcome);
    if (this.#json) this.#print({ ...jsonOf(outcome), ...found?.files, ...(report && { report }) });
    else {
      for (const line of story) this.#say(line);
      this.#say(`\n${summaryText(outcome)}`);
      if (this.#lacksChosenFaults(outcome))
        this.#say(
          'This seed drew none of the chosen faults. Try another seed, a longer --minutes, or many with --runs.',
        );
      if (outcome.guests) this.#say(guestsText(outcome));
      this.#say(marksText(new Map(Object.entries(outcome.marks)), this.#simulator.markSentences(outcome.plan), false));
      if (report) this.#say(`Report: ${report}`);
      if (verdict.violation) this.#sayBroken(outcome, again, found);
      else this.#say(colors.green(colors.bold('Every promise held.')));
    }
    return verdict.ok ? exitCodes.ok : exitCodes.failed;
  }

  /** The kinds of `--faults` that runs of the chosen sort can have. */
  get #possibleFaults(): readonly string[] {
    const { consensus, sites, wishes } = this.#options;
    const { consensusFaults, faultsWithSites } = this.#simulator;
    const possible = consensus ? consensusFaults : sites ? faultsWithSites : undefined;
    return (wishes.faults ?? []).filter((kind) => possible?.includes(kind) ?? true);
  }

  /** Without this warning, a swarm that had no faults at all would pass for a proof. */
  #warnOfImpossibleFaults(): void {
    const { sites, wishes } = this.#options;
    if (!wishes.faults?.length || this.#possibleFaults.length > 0) return;
    const option = sites ? '--sites' : '--consensus';
    this.#console.err.write(
      `None of the chosen faults occurs with ${option}, so the simulation has none. Choose others, or leave ${option} out.\n`,
    );
  }

  /** `--faults` only allows kinds: a seed switches on about half of them. */
  #lacksChosenFaults({ plan }: Outcome): boolean {
    const drawn = [...this.#simulator.kindsOf(plan), ...(plan.remoteSites?.strikes ?? [])];
    return this.#possibleFaults.length > 0 && drawn.length === 0;
  }

  #sayBroken({ verdict, plan }: Outcome, again: string, found: Kept | undefined): void {
    if (verdict.violation) this.#say(`\n${violationText(plan.seed, verdict.violation)}`);
    this.#say(`\nSee it again:  ${again}`);
    if (found === undefined) return;
    this.#say(`To the event:  npx conclave sim --replay ${quoted(found.files.replay)}`);
    if (found.files.shrunk === undefined) return;
    const { strikes, lastStrike, remoteSites, faultsMs } = found.smallest;
    const faults = strikes.length + (lastStrike ? 1 : 0) + (remoteSites?.strikes.length ?? 0);
    this.#say(`Smaller, with ${nodesText(found.smallest)}, ${faults} faults, ${faultsMs / 1_000} s:`);
    this.#say(`               npx conclave sim --replay ${quoted(found.files.shrunk)}`);
  }

  // ---- many runs ----

  async #swarm(): Promise<number> {
    const { seed, runs, jobs, forMs, modules, collect, command } = this.#options;
    this.#say(colors.bold(`Seeds ${seed} to ${seed + runs - 1}`) + `, ${jobs} at a time`);
    const swarm = new Swarm({
      seed,
      runs,
      jobs,
      forMs,
      collect,
      run: (each) => {
        const plan = this.#draw(each);
        return this.#perform({ type: 'run', plan, modules, record: false, command }, true);
      },
      onProgress: (text) => this.#status.show(text),
      onBroken: (text) => {
        this.#status.clear();
        if (!this.#json) this.#say(colors.red(text));
      },
    });
    await swarm.run(() => this.#isInterrupted);
    this.#status.clear();
    const [first] = swarm.broken;
    const found = first && !this.#isInterrupted ? await this.#keep(first) : undefined;
    const report = first && found ? await this.#reportOf(first) : undefined;
    if (this.#json)
      this.#print({ ...swarm.toJson(), ...found?.files, ...(report && { report }), interrupted: this.#isInterrupted });
    else {
      if (this.#isInterrupted) this.#say('Interrupted. Covered so far:');
      this.#say(swarm.toText());
      this.#say(marksText(swarm.marks, this.#simulator.markSentences(this.#draw(seed)), true));
      if (first) this.#sayBroken(first, `${command} --seed ${first.plan.seed}`, found);
      else if (!this.#isInterrupted) this.#say(colors.green(colors.bold('Every promise held.')));
      if (this.#options.report !== undefined && report === undefined)
        this.#say('No promise was broken: no report was written.');
      if (report) this.#say(`Report: ${report}`);
    }
    if (this.#isInterrupted) return exitCodes.interrupted;
    return first === undefined ? exitCodes.ok : exitCodes.failed;
  }

  /** Repeats the first failed run with a recording, from which the HTML report is made. */
  async #reportOf({ plan }: Outcome): Promise<string | undefined> {
    if (this.#options.report === undefined) return undefined;
    const { modules, command } = this.#options;
    const again = `${command} --seed ${plan.seed}`;
    return this.#writeReport(await this.#perform({ type: 'run', plan, modules, record: true, command: again }));
  }

  // ---- saved files ----

  async #keep(outcome: Outcome): Promise<Kept> {
    const { out, shrink, modules } = this.#options;
    mkdirSync(out, { recursive: true });
    const replay = this.#writeReplay(outcome, join(out, `conclave-sim-${outcome.plan.seed}.json`));
    const { violation } = outcome.verdict;
    if (!shrink || violation === undefined) return { files: { replay }, smallest: outcome.plan };
    const { checker } = violation;
    const job: Job = {
      type: 'shrink',
      plan: outcome.plan,
      modules,
      checker,
      runsMax: shrinkRunsMax,
      forMs: shrinkForMs,
    };
    const done = await this.#pool.run(job, (progress) => this.#showShrinking(progress));
    this.#status.clear();
    if (done.type !== 'shrink') return { files: { replay }, smallest: outcome.plan };
    const shrunk = this.#writeReplay(done.outcome, join(out, `conclave-sim-${outcome.plan.seed}-shrunk.json`));
    return { files: { replay, shrunk }, smallest: done.plan };
  }

  #showShrinking(progress: Progress): void {
    if ('runs' in progress)
      this.#status.show(() => `Looking for a smaller run that breaks the same promise: ${progress.runs} tried`);
  }

  #writeReplay({ plan, verdict, footprints }: Outcome, file: string): string {
    const { version, hash: program } = this.#program;
    const { hash, steps, violation } = verdict;
    const { modules } = this.#options;
    const broken = violation && { checker: violation.checker, what: violation.what, atMs: violation.atMs };
    const replay = { version, program, plan, modules, hash, steps, footprints, ...(broken && { violation: broken }) };
    writeFileSync(file, this.#simulator.replayText(replay));
    return file;
  }

  #writeReport({ recording }: Outcome): string | undefined {
    const { report } = this.#options;
    if (report === undefined || recording === undefined) return undefined;
    writeFileSync(report, this.#simulator.reportPage(recording, this.#simulator.reportViewer()));
    return report;
  }

  // ---- the pool, and the console ----

  async #perform(job: Job, quiet = false): Promise<Outcome> {
    const done: Done = await this.#pool.run(job, (progress) => {
      if (!quiet && 'virtualMs' in progress)
        this.#status.show(() => `${(progress.virtualMs / 1_000).toFixed(0)} s of virtual time`);
    });
    if (done.type === 'mistake') throw new UsageError(done.message);
    return done.outcome;
  }

  #say(text: string): void {
    if (!this.#json) this.#console.out.write(`${text}\n`);
  }

  #print(value: unknown): void {
    this.#console.out.write(`${JSON.stringify(value)}\n`);
  }
}

/** Files with a failed run, and the smallest plan that breaks the same promise. */
interface Kept {
  files: { replay: string; shrunk?: string };
  smallest: Outcome['plan'];
}

function jsonOf({ verdict, plan, marks, guests, differs }: Outcome): Record<string, unknown> {
  const { seed, ok, hash, steps, virtualMs, counts, violation } = verdict;
  const what = { nodes: plan.nodes, faultsMs: plan.faultsMs, virtualMs, steps, counts, marks };
  return {
    seed,
    ok,
    hash,
    verdict: ok ? 'every promise held' : violation?.checker,
    ...what,
    ...(violation && { violation }),
    ...(guests && { guests }),
    ...(differs && { differs }),
  };
}
