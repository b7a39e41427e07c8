import type { Decision, Explanation } from '../client/answers.ts';
import { agentPath } from '../client/request.ts';
import { useAnswer } from '../client/use-answer.ts';
import { Answered } from '../parts/answered.tsx';
import { countText, sentence, timeText } from '../parts/format.ts';
import { Status } from '../parts/marks.tsx';
import { versionOf } from './agent-version.ts';

/** What the strategy made of each node and, before that, of each container for a remote agent. */
function DecisionTable({ decision }: { decision: Decision }) {
  const { containers } = decision;
  return (
    <>
      {containers && <Ratings decision={containers} noun="container" />}
      {containers?.node !== null && <Ratings decision={decision} noun="node" />}
    </>
  );
}

function Ratings({ decision, noun }: { decision: Decision; noun: 'node' | 'container' }) {
  const { node: chosen, ranked, rejected, omitted, rejections_text: rejections } = decision;
  const more = omitted.ranked + omitted.rejected;
  if (ranked.length + rejected.length === 0 && rejections === '') return <p class="empty">No {noun} was compared.</p>;
  return (
    <>
      <table class="fitted">
        <thead>
          <tr>
            <th>{noun === 'node' ? 'Node' : 'Container'}</th>
            <th>Result</th>
            <th>Why</th>
          </tr>
        </thead>
        <tbody>
          {ranked.map(({ node, name, why }) => (
            <tr key={node}>
              <td>{name}</td>
              <td>{node === chosen ? <Status tone="good">chosen</Status> : <Status tone="plain">fits</Status>}</td>
              <td>{why}</td>
            </tr>
          ))}
          {rejected.map(({ node, name, reason, hint }) => (
            <tr key={node}>
              <td>{name}</td>
              <td>
                <Status tone="warn">rejected</Status>
              </td>
              <td>
                {reason}
                {hint && <div class="muted">{hint}</div>}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {more > 0 && <p class="muted">{countText(more, `more ${noun}`)} not listed.</p>}
      {rejections !== '' && <p class="muted">Rejected and not listed: {rejections}.</p>}
    </>
  );
}

/** Why an agent is where it is, and not elsewhere. */
export function PlacementPanel({ agent }: { agent: string }) {
  const answer = useAnswer<Explanation>(agentPath(agent, '/explain'), { version: versionOf(agent) });
  return (
    <Answered answer={answer}>
      {({ status, text, reason, host_name: host, since_ms: sinceMs, decision, now }) => (
        <>
          <p class={status === 'active' ? 'note' : 'note warn'}>{sentence(text)}</p>
          {host !== null && decision?.node && (
            <div class="stack tight">
              <h3>
                Why on {host}
                {sinceMs !== null && `, since ${timeText(sinceMs)}`}
              </h3>
              <p>{sentence(decision.ordered ? `${reason}; an operator named the place` : reason)}</p>
              <DecisionTable decision={decision} />
            </div>
          )}
          <div class="stack tight">
            <h3>If it were placed now, by {now.strategy}</h3>
            <DecisionTable decision={now} />
          </div>
        </>
      )}
    </Answered>
  );
}
