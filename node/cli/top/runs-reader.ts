import { runPath } from '../../features/flows/cli/run-text.ts';
import type { RunChartAnswer } from '../../features/flows/http/run-chart.ts';
import type {
  ApprovalAnswer,
  ApprovalsAnswer,
  FlowsAnswer,
  RunAnswer,
  RunsAnswer,
} from '../../features/flows/http/run-json.ts';
import { parseExactly } from '../../lib/json.ts';
import { type RunsSnapshot, runsListedMax } from './snapshot.ts';
import type { Source } from './source.ts';

/** Longer than a node waits for an agent that is being recovered. */
const answerWithinMs = 8_000;

/** The row under the cursor of the screen of runs. */
export type Picked = { approval: ApprovalAnswer; run?: undefined } | { approval?: undefined; run: RunAnswer };

/** Reads the runs and approvals of a cluster that has flows, and the chart of one run. */
export class RunsReader {
  readonly #source: Source;
  #lists: Pick<RunsSnapshot, 'runs' | 'approvals' | 'more_approvals' | 'silent_agents'> | undefined;
  #picked: Pick<RunsSnapshot, 'chart' | 'approval'> = {};
  #pickings = 0;

  constructor(source: Source) {
    this.#source = source;
  }

  get snapshot(): RunsSnapshot | undefined {
    return this.#lists && { ...this.#lists, ...this.#picked };
  }

  async readLists(): Promise<void> {
    const { flows } = await this.#get<FlowsAnswer>('/flows');
    if (flows.length === 0) return void (this.#lists = undefined);
    const list = (more: string) => this.#get<RunsAnswer>(`/runs?partial=true&root=true&limit=${runsListedMax}${more}`);
    // A run that has waited for days stays in view, however many have ended since.
    const [unfinished, newest, { approvals, more, silent_agents: silent }] = await Promise.all([
      list('&status=queued,running,waiting'),
      list(''),
      this.#get<ApprovalsAnswer>(`/approvals?partial=true&values=false&limit=${runsListedMax}`),
    ]);
    const runs = new Map([...unfinished.runs, ...newest.runs].map((run) => [`${run.agent} ${run.id}`, run]));
    this.#lists = { runs: [...runs.values()], approvals: [...approvals], more_approvals: more, silent_agents: silent };
  }

  async readPicked({ run, approval }: Picked): Promise<void> {
    const picking = ++this.#pickings;
    const path = run ? runPath(run.type, run.id, '/chart') : runPath(approval.type, approval.run, '/chart');
    const [chart, whole] = await Promise.all([this.#get<RunChartAnswer>(path), approval && this.#whole(approval)]);
    if (picking === this.#pickings) this.#picked = { chart, approval: whole };
  }

  /** The details of an approval never change, and may be large. */
  async #whole({ id, type, flow, run }: ApprovalAnswer): Promise<ApprovalAnswer | undefined> {
    if (this.#picked.approval?.id === id) return this.#picked.approval;
    const query = new URLSearchParams({ flow: `${type}:${flow}`, run });
    return (await this.#get<ApprovalsAnswer>(`/approvals?partial=true&${query}`, parseExactly)).approvals.find(
      (one) => one.id === id,
    );
  }

  async #get<T>(path: string, parse: (text: string) => unknown = JSON.parse): Promise<T> {
    const { address } = this.#source.current ?? (await this.#source.choose());
    return parse((await this.#source.get(address, `/api/v1${path}`, answerWithinMs)).bytes.toString('utf8')) as T;
  }
}
