import type { ChartRow, RunChart } from '../client/answers.ts';
import { durationText, numberText, plainText, timeText } from '../parts/format.ts';
import { runLink, spentText } from './run-parts.tsx';

const placed = ({ from, to }: Pick<ChartRow, 'from' | 'to'>) => ({
  left: `${from * 100}%`,
  width: `${(to - from) * 100}%`,
});

function verdictText({ approved, by, comment }: NonNullable<ChartRow['answer']>): string {
  if (by === null) return 'timed out';
  return plainText(`${approved ? 'approved' : 'rejected'} by ${by}${comment === null ? '' : `: ${comment}`}`);
}

function noteOf({ kind, state, error, due_at: due, tries, answer }: ChartRow): string {
  if (answer !== null) return verdictText(answer);
  const until = due === null ? '' : ` until ${timeText(Date.parse(due))}`;
  const waits = `${kind === 'approval' ? 'waits for a person' : 'waits'}${until}`;
  const said = state === 'waiting' ? waits : state !== 'done' && state;
  return [said, tries > 1 && `try ${tries}`, error && plainText(error.message)].filter(Boolean).join(', ');
}

function Step({ row, shortened }: { row: ChartRow; shortened: RunChart['shortened'] }) {
  const { kind, name, depth, state, child, usage, duration_ms: ms, opened_at: at } = row;
  const note = noteOf(row);
  return (
    <tr>
      <td style={{ paddingLeft: `${Math.min(depth, 6) * 14}px` }}>
        {kind !== 'step' && kind !== name && <span class="muted">{kind} </span>}
        {child === null ? plainText(name) : <a href={runLink(child.type, child.run)}>{plainText(name)}</a>}
        {note && <small class={state}>{note}</small>}
      </td>
      <td class="track">
        {shortened.map((one) => (
          <span
            key={one.from}
            class="shortened"
            style={placed(one)}
            title={`${durationText(one.duration_ms)}, shortened`}
          />
        ))}
        <span class={`step-bar of-${kind} ${state}`} style={placed(row)} title={`from ${timeText(Date.parse(at))}`} />
        <span class="visually-hidden">from {timeText(Date.parse(at))}</span>
      </td>
      <td class="number">{durationText(ms)}</td>
      <td class="number">{usage.tokens > 0 && numberText(usage.tokens)}</td>
      <td class="number usd">{spentText(usage)}</td>
    </tr>
  );
}

/** Above this number, the rows draw only the longest shortened stretches. */
const shortenedMax = 12;

/** The operations of a run and of those that it called. The chart is a table, so that its figures can be read out. */
export function StepChart({ chart }: { chart: RunChart }) {
  const { rows, started_at: started, ended_at: ended, complete } = chart;
  if (rows.length === 0) return <p class="empty">The run has no steps{ended === null && ' yet'}.</p>;
  const shortened = chart.shortened.toSorted((a, b) => b.duration_ms - a.duration_ms).slice(0, shortenedMax);
  return (
    <div class="stack tight run-steps">
      <table aria-label="Steps">
        <thead>
          <tr>
            <th scope="col">Step</th>
            <th scope="col" class="axis">
              <span>{timeText(Date.parse(started))}</span> <span>{ended ? timeText(Date.parse(ended)) : 'now'}</span>
            </th>
            {['Took', 'Tokens', 'Cost'].map((title) => (
              <th key={title} scope="col" class={title === 'Cost' ? 'number usd' : 'number'}>
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <Step key={`${row.run} ${row.key}`} row={row} shortened={shortened} />
          ))}
        </tbody>
      </table>
      {shortened.length > 0 && <p class="muted">Hatched stretches had no step, and are shortened.</p>}
      {!complete && (
        <p class="muted">Some steps are left out: the oldest, or those of called runs. A call leads to its run.</p>
      )}
    </div>
  );
}
