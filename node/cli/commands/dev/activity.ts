import { Client } from '../../../../sdk/client/client.ts';
import { pause } from '../../../../sdk/client/connection.ts';
import type { Nodes } from '../../../../sdk/client/nodes.ts';
import type { RunHandle } from '../../../../sdk/client/run-handle.ts';
import type { Failure, RunEvent, RunInfo } from '../../../../sdk/client/wire.ts';
import { delayText } from '../../../features/flows/cli/run-text.ts';
import type { OutputJson } from '../../../http/json/answers.ts';
import { pathOf } from '../../client/agent-path.ts';
import type { DevScreen } from './dev-screen.ts';

const pollMs = 200;
const agentsMax = 16;
const followedMax = 32;
const listedMax = 200;
const valueLengthMax = 500;

interface Known {
  /** That of the last event that was printed; undefined for a run from before this command. */
  position: number | undefined;
  endedAt: string | null;
}

/** Prints what the agents of a type print, and what their runs do. */
export class Activity {
  /** The agents of the type, once it is deployed. */
  agents: readonly string[] = [];
  readonly #client: Client;
  readonly #nodes: Nodes;
  readonly #type: string;
  readonly #screen: DevScreen;
  readonly #sinceMs = Date.now();
  /** By agent: the time of the last line that was printed, and how many lines had that time. */
  readonly #printed = new Map<string, { atMs: number; count: number }>();
  #runs = new Map<string, Known>();
  readonly #followed = new Map<string, Promise<void>>();
  #trouble = '';

  constructor(nodes: Nodes, type: string, screen: DevScreen) {
    this.#client = new Client(nodes);
    this.#nodes = nodes;
    this.#type = type;
    this.#screen = screen;
  }

  /** Resolves when the signal is aborted. */
  async follow(signal: AbortSignal, hasRuns: boolean): Promise<void> {
    while (!signal.aborted) {
      const outputs = this.agents.slice(0, agentsMax).map((agent) => this.#printOutput(agent, signal));
      const answers = await Promise.allSettled([...outputs, ...(hasRuns ? [this.#findRuns(signal)] : [])]);
      const trouble: string = answers.find((answer) => answer.status === 'rejected')?.reason.message ?? '';
      if (trouble !== '' && this.#trouble === '' && !signal.aborted) this.#screen.problem(trouble);
      this.#trouble = trouble;
      await pause(pollMs, signal).catch(() => {});
    }
    await Promise.all(this.#followed.values());
  }

  async #printOutput(agent: string, signal: AbortSignal): Promise<void> {
    const path = `/cluster${pathOf(agent, '/output')}`;
    const { lines } = await this.#nodes.json<OutputJson>({ method: 'GET', path, signal });
    const before = this.#printed.get(agent) ?? { atMs: this.#sinceMs, count: 0 };
    const news = lines.filter(({ at_ms }) => at_ms >= before.atMs);
    const repeated = Math.min(before.count, news.filter(({ at_ms }) => at_ms === before.atMs).length);
    for (const { text } of news.slice(repeated)) this.#screen.of(agent, text);
    const atMs = news.at(-1)?.at_ms;
    if (atMs !== undefined)
      this.#printed.set(agent, { atMs, count: news.filter(({ at_ms }) => at_ms === atMs).length });
  }

  async #findRuns(signal: AbortSignal): Promise<void> {
    const listed = (await this.#client.runs({ limit: listedMax, signal })).runs.filter(
      ({ type }) => type === this.#type,
    );
    // A run that is missing from one listing, because its agent was silent, must not be printed again.
    const runs = new Map([...this.#runs].slice(-10 * listedMax));
    this.#runs = runs;
    for (const run of listed.reverse()) {
      const isEarlier = Date.parse(run.started_at) < this.#sinceMs;
      const known = runs.get(run.id) ?? {
        position: isEarlier ? undefined : 0,
        endedAt: isEarlier ? run.ended_at : null,
      };
      runs.set(run.id, known);
      const isPrinted = run.ended_at !== null && run.ended_at === known.endedAt;
      if (isPrinted || this.#followed.has(run.id) || this.#followed.size >= followedMax) continue;
      // The next listing finds a run again whose stream has failed.
      const printing = this.#printRun(run, known, signal).catch(() => {});
      this.#followed.set(
        run.id,
        printing.finally(() => this.#followed.delete(run.id)),
      );
    }
  }

  async #printRun(run: RunInfo, known: Known, signal: AbortSignal): Promise<void> {
    const handle = this.#client.run(run.type, run.id);
    const subject = `${run.flow} ${run.id}`;
    // The caller's stream has these pieces as well.
    const isEcho = run.parent !== null && this.agents.includes(run.parent.agent);
    if (known.position === undefined) {
      const { position, ended_at } = await handle.get({ signal });
      Object.assign(known, { position, endedAt: ended_at });
    }
    for await (const event of handle.events({ after: known.position, signal })) {
      if (event.type === 'piece') {
        if (!isEcho) this.#screen.piece(subject, `${run.id} ${event.stream}`, event.text);
      } else if (event.type !== 'settled') this.#screen.of(subject, await textOf(event, handle, signal));
      known.position = event.position;
      if (event.type === 'ended') known.endedAt = event.at;
    }
  }
}

const failureText = (error: Failure | null): string => (error === null ? '' : `: ${error.name}: ${error.message}`);

function valueText(value: unknown): string {
  const text = JSON.stringify(value);
  return text.length > valueLengthMax ? `${text.slice(0, valueLengthMax)}…` : text;
}

async function textOf(
  event: Exclude<RunEvent, { type: 'piece' | 'settled' }>,
  run: RunHandle,
  signal: AbortSignal,
): Promise<string> {
  if (event.type === 'started') return `started with ${valueText((await run.get({ signal })).input)}`;
  if (event.type === 'asked') return `waits for the approval ${event.approval} of a called run`;
  if (event.type === 'retried') return 'is retried';
  if (event.type === 'restarted') return `stream ${event.name} discards its text`;
  if (event.type === 'delayed') return delayText(event);
  if (event.type === 'ended') {
    if (event.status !== 'succeeded') return `${event.status}${failureText(event.error)}`;
    return `succeeded: ${valueText((await run.get({ signal })).result)}`;
  }
  const what = `${event.kind} ${event.name}`;
  if (event.type === 'closed')
    return `${what} ${event.error === null ? 'is over' : `failed${failureText(event.error)}`}`;
  return event.approval === null ? what : `asks "${event.name}": conclave approve ${event.approval}`;
}
