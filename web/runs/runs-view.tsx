import './runs.css';
import { address, linkTo } from '../client/address.ts';
import type { Approvals, Flow, ListedRun, Run, Runs } from '../client/answers.ts';
import { apiPath } from '../client/request.ts';
import { useAnswer } from '../client/use-answer.ts';
import { Answered } from '../parts/answered.tsx';
import { Choice } from '../parts/fields.tsx';
import { durationText, namesText, numberText, plainText, timeText } from '../parts/format.ts';
import { type Column, LongTable } from '../parts/long-table.tsx';
import { WithCode } from '../parts/marks.tsx';
import { Approval, changes } from './approval.tsx';
import { RunDetails } from './run-details.tsx';
import { RunStatus, runLink, spentText, statusTones } from './run-parts.tsx';

const everyMs = 2_000;

const figure = (title: string, fromPx: number, cell: (run: Run) => string): Column<ListedRun> => ({
  title,
  widthPx: 84,
  fromPx,
  isNumber: true,
  cell,
});

const tookMs = ({ started_at: started, ended_at: ended, halted_ms: haltedMs }: Run): number =>
  (ended === null ? Date.now() : Date.parse(ended)) - Date.parse(started) - haltedMs;

const labelsText = ({ labels }: Run): string =>
  Object.entries(labels)
    .map((pair) => pair.join('='))
    .join(', ');

/** A row has one line, so what does not fit is in the tooltip. */
const clipped = (title: string, fromPx: number, textOf: (run: ListedRun) => string): Column<ListedRun> => ({
  title,
  fromPx,
  cell(run) {
    const text = plainText(textOf(run));
    return <span title={text}>{text}</span>;
  },
});

const columns: readonly Column<ListedRun>[] = [
  { title: 'Run', cell: ({ id }) => id },
  { title: 'Flow', fromPx: 440, cell: ({ flow }) => flow },
  clipped('Labels', 980, labelsText),
  clipped('Input', 1_080, ({ input_preview: preview }) => preview),
  { title: 'Status', widthPx: 116, cell: (run) => <RunStatus run={run} /> },
  { title: 'Started', widthPx: 128, fromPx: 760, cell: ({ started_at: at }) => timeText(Date.parse(at)) },
  figure('Took', 620, (run) => durationText(tookMs(run))),
  figure('Tokens', 0, ({ usage }) => (usage.tokens > 0 ? numberText(usage.tokens) : '–')),
  figure('Cost', 540, ({ usage }) => spentText(usage) || '–'),
  {
    title: 'At',
    fromPx: 900,
    cell: ({ error, current }) => plainText(error?.message ?? (current ? `${current.kind} ${current.name}` : '')),
  },
];

function Waiting() {
  const options = { everyMs, version: changes.value };
  const { value } = useAnswer<Approvals>(apiPath('/approvals?partial=true&values=false&limit=10'), options);
  if (value === undefined || value.approvals.length + value.silent_agents.length === 0) return null;
  return (
    <section class="card stack tight" aria-labelledby="waiting-title">
      <h2 id="waiting-title">Waiting for a person</h2>
      {value.silent_agents.length > 0 && (
        <p class="note warn">The questions of {namesText(value.silent_agents)} are missing: no answer came in time.</p>
      )}
      <ul>
        {value.approvals.map(({ id, flow, type, run, question, asked_at: at }) => (
          <Approval key={id} id={id} run={run} question={question}>
            <span class="muted">
              Asked {timeText(Date.parse(at))} by {flow} <a href={runLink(type, run)}>{run}</a>.
            </span>
          </Approval>
        ))}
      </ul>
      {value.more && <p class="muted">These are the oldest; the next ones follow as you answer.</p>}
    </section>
  );
}

function RunList({ flows }: { flows: readonly Flow[] }) {
  const { item, query } = address.value;
  const { flow, status } = query;
  const before = query.before ?? '';
  // The runs of a flow that only others call would never be listed otherwise.
  const search = new URLSearchParams({
    partial: 'true',
    ...(flow ? { flow } : { root: 'true' }),
    ...(status && { status }),
    ...(before && { before }),
  });
  const answer = useAnswer<Runs>(apiPath(`/runs?${search}`), { everyMs, version: changes.value });
  const pageLink = (text: string, from: string) => (
    <a href={linkTo('runs', item, { ...query, before: from })}>{text}</a>
  );
  const names = flows.map(({ type, name, main }) => (main ? type : `${type}:${name}`));
  return (
    <section class="card stack" aria-label="List of runs">
      <div class="row">
        <h2>Runs</h2>
        <Choice resets="before" name="flow" label="Flow" none="All flows" options={names.map((name) => [name, name])} />
        <Choice
          name="status"
          resets="before"
          label="Status"
          none="Any status"
          options={Object.keys(statusTones).map((one) => [one, one])}
        />
        {before && pageLink('Newest', '')}
        {answer.value?.next && pageLink('Older', answer.value.next)}
      </div>
      <Answered answer={answer}>
        {({ runs, silent_agents: silent }) => (
          <>
            {silent.length > 0 && (
              <p class="note warn">The runs of {namesText(silent)} are missing: no answer came in time.</p>
            )}
            {runs.length === 0 ? (
              <p class="empty">
                <WithCode text="There are no such runs. `conclave run` starts one." />
              </p>
            ) : (
              <LongTable
                label="Runs"
                columns={columns}
                rows={runs}
                linkOf={({ id, type }) => linkTo('runs', id, { ...query, type })}
                isPicked={({ id, type }) => id === item && type === query.type}
              />
            )}
          </>
        )}
      </Answered>
    </section>
  );
}

/** The runs of all flows, and the details of the one that the address names. */
export function RunsView() {
  const { item, query } = address.value;
  const answer = useAnswer<{ flows: Flow[] }>(apiPath('/flows'), { everyMs: 5_000 });
  const closeLink = linkTo('runs', undefined, { ...query, type: '' });
  return (
    <Answered answer={answer}>
      {({ flows }) =>
        flows.length === 0 ? (
          <p class="card empty">
            <WithCode text="This cluster has no flows. `conclave deploy` with a folder of flows deploys them." />
          </p>
        ) : (
          <div class="split runs fills">
            <div class="stack">
              {item === undefined && <Waiting />}
              <RunList flows={flows} />
            </div>
            {item !== undefined && (
              <RunDetails type={query.type ?? flows[0]?.type ?? ''} id={item} flows={flows} closeLink={closeLink} />
            )}
          </div>
        )
      }
    </Answered>
  );
}
