import { linkTo } from '../client/address.ts';
import type { Flow, RunChart, RunDetail } from '../client/answers.ts';
import { runPath } from '../client/request.ts';
import { useAnswer } from '../client/use-answer.ts';
import { Action } from '../parts/action.tsx';
import { Answered } from '../parts/answered.tsx';
import { Details } from '../parts/details.tsx';
import { durationText, plainText, timeText } from '../parts/format.ts';
import { Facts } from '../parts/marks.tsx';
import { Approval, changes, post } from './approval.tsx';
import { LiveText } from './live-text.tsx';
import { costText, RunStatus, runLink, Value } from './run-parts.tsx';
import { StepChart } from './step-chart.tsx';

const questionsShownMax = 10;

function RunAction({ path, run: { id, status, parent, ended_at } }: { path: string; run: RunChart }) {
  if (status === 'cancelling') {
    const act = () => post(`${path}/cancel`, { kill: true }, `The run ${id} is cancelled.`);
    return (
      <Action verb="Kill run" question={`Kill the run ${id}?`} role="operate" isFinal act={act}>
        <p>It ends at once with the runs that it called. The rest of their clean-up is not done.</p>
      </Action>
    );
  }
  if (ended_at === null) {
    const act = () => post(`${path}/cancel`, {}, `The run ${id} has got the cancellation.`);
    return (
      <Action verb="Cancel run" question={`Cancel the run ${id}?`} role="operate" isFinal act={act}>
        <p>Its working steps are aborted. Then the runs that it called may clean up, and so may the run itself.</p>
      </Action>
    );
  }
  // Only the run that called another one can retry it.
  if (status === 'succeeded' || parent !== null) return null;
  const act = () => post(`${path}/retry`, { ended_at }, `The run ${id} goes on.`);
  return (
    <Action verb="Retry" question={`Retry the run ${id}?`} role="operate" act={act}>
      <p>It goes on after its kept steps. The steps that failed or were aborted are tried again.</p>
    </Action>
  );
}

function RunFacts({ run, flows }: { run: RunChart; flows: readonly Flow[] }) {
  const { flow, started_at: at, started_by: by, parent, duration_ms: ms, usage, budget, agent } = run;
  const parentType = flows.find(({ agents }) => agents.includes(parent?.agent ?? ''))?.type;
  return (
    <Facts
      facts={{
        Flow: flow,
        Started: `${timeText(Date.parse(at))}${by === null ? '' : ` by ${plainText(by)}`}`,
        'Called by': parent && (parentType ? <a href={runLink(parentType, parent.run)}>{parent.run}</a> : parent.run),
        Took: `${durationText(ms)}${run.ended_at === null ? ' so far' : ''}`,
        Cost: `${costText(usage) || 'nothing'}${budget ? `; budget ${costText(budget)}` : ''}`,
        Agent: <a href={linkTo('agents', agent)}>{agent}</a>,
      }}
    />
  );
}

/** Input and result may be large, so they are read again only when the run ends. */
function Values({ path, endedAt }: { path: string; endedAt: string | null }) {
  const answer = useAnswer<RunDetail>(path, { exact: true, version: endedAt });
  return (
    <Answered answer={answer}>
      {({ status, input, result }) =>
        Object.entries({ ...((status === 'succeeded' || result !== null) && { Result: result }), Input: input }).map(
          ([title, value]) => (
            <div key={title} class="stack tight">
              <h3>{title}</h3>
              <Value value={value} />
            </div>
          ),
        )
      }
    </Answered>
  );
}

function Run({ path, run, flows }: { path: string; run: RunChart; flows: readonly Flow[] }) {
  const questions = run.rows.filter(({ approval, state }) => approval !== null && state === 'waiting');
  return (
    <>
      <RunFacts run={run} flows={flows} />
      {run.error && <p class="note bad">{plainText(`${run.error.name}: ${run.error.message}`)}</p>}
      {questions.length > 0 && (
        <ul aria-label="Waiting for a person">
          {questions.slice(0, questionsShownMax).map(({ approval, run: id, name }) => (
            <Approval key={approval} id={approval ?? ''} run={id} question={name} />
          ))}
        </ul>
      )}
      <StepChart chart={run} />
      <LiveText path={path} hasEnded={run.ended_at !== null} />
      <Values path={path} endedAt={run.ended_at} />
    </>
  );
}

interface RunDetailsProps {
  type: string;
  id: string;
  flows: readonly Flow[];
  closeLink: string;
}

/** One run, with the runs that it called. */
export function RunDetails({ type, id, flows, closeLink }: RunDetailsProps) {
  const path = runPath(type, id);
  const answer = useAnswer<RunChart>(`${path}/chart`, { everyMs: 1_000, version: changes.value });
  const status = answer.value && (
    <>
      <RunStatus run={answer.value} />
      <RunAction path={path} run={answer.value} />
    </>
  );
  return (
    <Details title={id} status={status} closeLink={closeLink}>
      <Answered answer={answer}>{(run) => <Run key={path} path={path} run={run} flows={flows} />}</Answered>
    </Details>
  );
}
