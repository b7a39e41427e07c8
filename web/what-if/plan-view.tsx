import { useMemo, useState } from 'preact/hooks';
import { newId } from '../../sdk/client/connection.ts';
import type { ConclaveError } from '../../sdk/client/errors.ts';
import { goTo, linkTo } from '../client/address.ts';
import type { Agent, Change, Plan } from '../client/answers.ts';
import { nodeName } from '../client/nodes.ts';
import { request } from '../client/request.ts';
import { useAnswer } from '../client/use-answer.ts';
import { Action } from '../parts/action.tsx';
import { Answered } from '../parts/answered.tsx';
import { countText } from '../parts/format.ts';
import { Status } from '../parts/marks.tsx';
import { PlannedMoves, PlannedNodes } from './plan-tables.tsx';
import { consequencesOf, headlineOf } from './plan-text.ts';

/** The words and the next view for carrying out a plan; undefined for a plan that cannot be carried out. */
function applicationOf({ request: { kind, node = '', deploy }, moves }: Plan) {
  if (kind === 'drain') {
    const name = nodeName(node);
    const more = `${name} gets no new agents until the drain is undone. It hands over its replicas and its vote as far as other nodes can take them.`;
    return { verb: 'Drain', what: name, more, done: `${name} is draining.`, next: linkTo('cluster', node) };
  }
  if (deploy !== undefined) {
    const what = `${countText(deploy.count, 'agent')} of the type ${deploy.agent_type}`;
    const next = linkTo('agents', undefined, { type: deploy.agent_type });
    return { verb: 'Deploy', what, more: '', done: `Deployed ${what}.`, next };
  }
  if (kind !== 'rebalance' || moves.length === 0) return undefined;
  const what = countText(moves.length, 'agent');
  return { verb: 'Move', what, more: '', done: `The moves of ${what} have begun.`, next: linkTo('cluster') };
}

function pendingText(deployed: readonly Agent[]): string {
  const pending = deployed.filter(({ status }) => status === 'pending');
  const [first] = pending;
  return first === undefined ? '' : ` ${countText(pending.length, 'of them waits', 'of them wait')}: ${first.reason}.`;
}

function Apply({ plan, onOutdated }: { plan: Plan; onOutdated(): void }) {
  // One key for each plan: without it, a repeat after a lost answer would be refused as outdated by its own effect.
  const idempotencyKey = useMemo(newId, [plan]);
  const application = applicationOf(plan);
  if (application === undefined) return null;
  const { verb, what, more, done, next } = application;
  const act = async (): Promise<string> => {
    const moves = plan.moves.map(({ agent, to }) => ({ agent, to }));
    const body = { version: plan.version, request: plan.request, moves };
    const { agents } = await request<{ agents: Agent[] }>('/plan/apply', {
      method: 'POST',
      body,
      idempotencyKey,
    }).catch((error: ConclaveError) => {
      if (error.code !== 'planOutdated') throw error;
      onOutdated();
      throw new Error('The cluster has changed since this plan was made. Nothing was changed. Go back for a new plan.');
    });
    goTo(next);
    return done + pendingText(agents);
  };
  return (
    <Action verb={verb} question={`${verb} ${what}?`} role="operate" act={act}>
      <p>{[`${headlineOf(plan)}.`, ...consequencesOf(plan)].join(' ')}</p>
      {more && <p>{more}</p>}
    </Action>
  );
}

const toneOf = ({ voters, unplaced, obstacles, remote_site: loss }: Plan) =>
  voters?.majority === false || obstacles.length > 0
    ? 'bad'
    : unplaced.length > 0 || loss?.agents.length
      ? 'warn'
      : 'good';

/** The plan for a change, as the leader makes it now. */
export function PlanView({ change }: { change: Change }) {
  const [version, setVersion] = useState(0);
  const planAgain = (): void => setVersion((last) => last + 1);
  const answer = useAnswer<Plan>('/plan', { method: 'POST', body: change, version });
  return (
    <Answered answer={answer}>
      {(plan) => (
        <>
          <section class="card row" aria-label="Outcome">
            <div class="item-text stack tight" aria-live="polite">
              <h2>
                <Status tone={toneOf(plan)}>{headlineOf(plan)}</Status>
              </h2>
              <p hidden={consequencesOf(plan).length === 0}>{consequencesOf(plan).join(' ')}</p>
            </div>
            <button type="button" onClick={planAgain}>
              Plan again
            </button>
            <Apply plan={plan} onOutdated={planAgain} />
          </section>
          <div class="plan-tables">
            <PlannedNodes plan={plan} />
            <PlannedMoves plan={plan} />
          </div>
        </>
      )}
    </Answered>
  );
}
