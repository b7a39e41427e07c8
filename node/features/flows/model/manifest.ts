import { nodeCodeSource, settingsIn } from '../../../agents/model/node-code.ts';
import { isId } from '../../../kernel/interface/checks.ts';
import { isObject, isWhole } from '../../../lib/json.ts';
import { type BlobRef, blobRefPattern } from '../../blobs/protocol.ts';
import { flowLimits } from './limits.ts';
import { isInline } from './value.ts';

export interface Budget {
  tokens?: number;
  usd?: number;
  /** At the limit the run fails, by default, or asks a person for as much again. */
  onLimit?: 'fail' | 'ask';
}

export interface Schedule {
  cron: string;
  /** IANA name; UTC when omitted. */
  timeZone?: string;
  /** JSON text. */
  input: string;
  /** Of the times that passed while the agent did not run, the latest one fires (`once`, the default) or none. */
  missed?: 'once' | 'skip';
}

/** What a run needs to know of its flow. */
export interface RunSettings {
  /** Most runs of the flow that execute at one agent at a time. Runs that only wait do not count. */
  parallel?: number;
  budget?: Budget;
  /** How long the run stays after its end. A called run stays as long as its caller. */
  keepMs?: number;
}

export interface FlowSpec extends RunSettings {
  name: string;
  description?: string;
  schedule?: Schedule;
  /** Whether the flow has an A2A card. */
  a2a?: boolean;
}

export interface Code {
  /** One ES module, or the packed modules of a Python folder. */
  blob: BlobRef;
  runtime: 'node' | 'python3';
}

/** What the log keeps of a version of a type of flows. */
export interface Manifest {
  code: Code;
  /** The first one is the main flow, which the name of the type stands for. */
  flows: FlowSpec[];
}

export const sourceOf = (manifest: Manifest): string => nodeCodeSource('flows', manifest);

/** Reads the manifest in a type's source. A string says what is wrong with it. */
export function manifestIn(source: string): Manifest | string {
  try {
    const manifest = settingsIn(source);
    return whatIsWrongWithManifest(manifest) ?? (manifest as Manifest);
  } catch {
    return 'the manifest is not JSON';
  }
}

const maybe = (value: unknown, check: (value: unknown) => boolean): boolean => value === undefined || check(value);
const isText = (value: unknown): value is string => typeof value === 'string';
const isAmount = (value: unknown): boolean => typeof value === 'number' && value > 0 && Number.isFinite(value);

export function whatIsWrongWithManifest(manifest: unknown): string | undefined {
  if (!isObject(manifest) || !isObject(manifest.code)) return 'the manifest has no code';
  const { blob, runtime } = manifest.code;
  if (!isText(blob) || !blobRefPattern.test(blob)) return 'the code is not the reference of a blob';
  if (runtime !== 'node' && runtime !== 'python3') return 'the runtime is neither "node" nor "python3"';
  const { flows } = manifest;
  const { flowsOfTypeMax } = flowLimits;
  if (!Array.isArray(flows) || !isWhole(flows.length, 1, flowsOfTypeMax))
    return `a type has 1 to ${flowsOfTypeMax} flows`;
  const names = new Set<unknown>();
  for (const flow of flows) {
    if (!isObject(flow) || !isId(flow.name)) return 'the name of a flow has 1 to 128 letters, digits and ". _ : -"';
    if (names.has(flow.name)) return `two flows have the name "${flow.name}"`;
    names.add(flow.name);
    const wrong = whatIsWrongWithSettings(flow) ?? whatIsWrongWithFlow(flow);
    if (wrong !== undefined) return `in the flow "${flow.name}", ${wrong}`;
  }
  return undefined;
}

export function whatIsWrongWithSettings({ parallel, budget, keepMs }: Record<string, unknown>): string | undefined {
  const { parallelMax, keepMsMin } = flowLimits;
  if (!maybe(keepMs, (ms) => isWhole(ms, keepMsMin, Number.MAX_SAFE_INTEGER / 4)))
    return '"keep" is not a duration of at least a minute';
  if (!maybe(parallel, (n) => isWhole(n, 1, parallelMax))) return `"parallel" is not 1 to ${parallelMax}`;
  if (budget === undefined) return undefined;
  if (!isObject(budget) || (budget.tokens ?? budget.usd) === undefined) return 'the budget needs "tokens" or "usd"';
  if (!maybe(budget.tokens, isAmount) || !maybe(budget.usd, isAmount)) return 'the budget is not a number above 0';
  return maybe(budget.onLimit, (on) => on === 'fail' || on === 'ask') ? undefined : '"onLimit" is not "fail" or "ask"';
}

function whatIsWrongWithFlow({ description, a2a, schedule }: Record<string, unknown>): string | undefined {
  const { textLengthMax } = flowLimits;
  if (!maybe(description, (text) => isText(text) && text.length <= textLengthMax)) {
    return `the description is not a text of at most ${textLengthMax} characters`;
  }
  if (!maybe(a2a, (flag) => typeof flag === 'boolean')) return '"a2a" is not true or false';
  if (schedule === undefined) return undefined;
  if (!isObject(schedule) || !isText(schedule.cron)) return 'the schedule needs "cron"';
  if (!maybe(schedule.timeZone, isText)) return 'the time zone is not a name such as "Europe/Berlin"';
  if (!isText(schedule.input) || !isInline(schedule.input)) return 'the input of the schedule is not JSON up to 64 KiB';
  return maybe(schedule.missed, (m) => m === 'once' || m === 'skip') ? undefined : '"missed" is not "once" or "skip"';
}

/** Only the settings that are given, so that records stay small. */
export const settingsOf = ({ parallel, budget, keepMs }: RunSettings): RunSettings => ({
  ...(parallel !== undefined && { parallel }),
  ...(budget !== undefined && { budget }),
  ...(keepMs !== undefined && { keepMs }),
});
