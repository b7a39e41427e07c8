import { linkTo } from '../client/address.ts';
import type { RemoteSite } from '../client/answers.ts';
import { consistencyQuery, sites } from '../client/sites.ts';
import { useAnswer } from '../client/use-answer.ts';
import { Answered } from '../parts/answered.tsx';
import { Details } from '../parts/details.tsx';
import { bytesText, namesText, numberText, plainText, timeText } from '../parts/format.ts';
import { type Column, LongTable } from '../parts/long-table.tsx';
import { Facts, Status } from '../parts/marks.tsx';
import { allowanceFacts, LineStatus } from './site-status.tsx';

const nodesShownMax = 12;
/** Applied intents that are listed beside those that wait or were refused. */
const appliedShownMax = 5;
const intentTones = { pending: 'warn', applied: 'good', refused: 'bad', unknown: 'warn' } as const;

const agentColumns: readonly Column<RemoteSite['agents'][number]>[] = [
  { title: 'Agent', cell: ({ id }) => id },
  { title: 'Type', widthPx: 110, fromPx: 440, cell: ({ type }) => type },
  {
    title: 'State',
    widthPx: 124,
    cell: ({ status, reason }) => (
      <span title={reason ?? undefined}>
        <Status tone={status === 'active' ? 'good' : 'warn'}>{status.replace('_', ' ')}</Status>
      </span>
    ),
  },
  { title: 'Node', widthPx: 100, cell: ({ node }) => plainText(node ?? '–') },
];

function SiteFacts({ site }: { site: RemoteSite }) {
  const { nodes, load, allow, via, expires_ms: expiresMs } = site;
  const namesOf = (isAlive: boolean | null): string =>
    plainText(
      namesText(
        nodes.flatMap(({ name, alive }) => (alive === isAlive ? name : [])),
        nodesShownMax,
      ),
    );
  return (
    <Facts
      facts={{
        Link: via && `at ${via}, since ${timeText(site.since_ms)}`,
        'Invited by': site.invited_by + (expiresMs === null ? '' : `, until ${timeText(expiresMs)}`),
        'Nodes up': namesOf(true),
        'Nodes down': namesOf(false),
        'Nodes, state unknown': namesOf(null),
        Load: load && `${Math.round(load.cpu * 100)} % of a core, ${bytesText(load.memory_bytes)}`,
        Tasks: load && `${numberText(load.tasks_per_s)} a second, ${numberText(load.queue_depth)} waiting`,
        ...(allow && allowanceFacts(allow)),
      }}
    />
  );
}

function Intents({ intents }: Pick<RemoteSite, 'intents'>) {
  const applied = intents.filter(({ outcome }) => outcome === 'applied').slice(-appliedShownMax);
  const shown = intents.filter((intent) => intent.outcome !== 'applied' || applied.includes(intent)).reverse();
  if (shown.length === 0) return null;
  return (
    <section class="stack tight" aria-label="Intents">
      <h3>Intents</h3>
      <ul>
        {shown.map(({ id, number, text, outcome, reason, accepted_ms: acceptedMs }) => (
          <li key={id} class="row item">
            <div class="item-text">
              {number}. {text} <span class="muted">{timeText(acceptedMs)}</span>
              {reason && <p class="muted">{plainText(reason)}</p>}
            </div>
            <Status tone={intentTones[outcome]}>{outcome === 'pending' ? 'waits' : outcome}</Status>
          </li>
        ))}
      </ul>
    </section>
  );
}

export function SiteDetails({ name }: { name: string }) {
  const path = `/sites/${encodeURIComponent(name)}${consistencyQuery()}`;
  const answer = useAnswer<RemoteSite>(path, { version: sites.value });
  return (
    <Details title={name} status={answer.value && <LineStatus line={answer.value} />} closeLink={linkTo('sites')}>
      <Answered answer={answer}>
        {(site) => (
          <>
            {site.state === 'autonomous' && (
              <p class="note warn">
                The line is cut, or the site is down. Intents wait for it. This is its last report.
              </p>
            )}
            {site.allow && (
              <div class="row">
                <a class="button" href={linkTo('what-if', 'lose-remote-site', { remote: name })}>
                  What if it is lost?
                </a>
              </div>
            )}
            <SiteFacts site={site} />
            {site.agents.length > 0 && (
              <LongTable
                label="Agents at the site"
                columns={agentColumns}
                rows={site.agents}
                linkOf={({ id }) => linkTo('agents', `${name}:${id}`)}
              />
            )}
            <Intents intents={site.intents} />
          </>
        )}
      </Answered>
    </Details>
  );
}
