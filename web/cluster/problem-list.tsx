import { computed } from '@preact/signals';
import { linkTo } from '../client/address.ts';
import { agents } from '../client/agents.ts';
import { lost } from '../client/connection.ts';
import { deadLetters } from '../client/dead-letters.ts';
import { events } from '../client/events.ts';
import { nodes, notReady } from '../client/nodes.ts';
import { home, sites } from '../client/sites.ts';
import { countText } from '../parts/format.ts';
import { Status, WithCode } from '../parts/marks.tsx';
import { problemsOf } from './problems.ts';

const problems = computed(() =>
  problemsOf({
    nodes: nodes.value ?? [],
    agents: agents.value ?? [],
    events: events.value,
    deadLetters: deadLetters.value,
    sites: sites.value,
    home: home.value,
    notReady: notReady.value,
    nowMs: Date.now(),
  }),
);

/** The number of problems that need an operator. */
export const problemCount = computed(() => problems.value.filter(({ tone }) => tone !== 'plain').length);

function Verdict() {
  if (lost.value !== undefined) return <Status tone="warn">Unknown whether anything needs attention</Status>;
  if (problemCount.value > 0) {
    const others = problems.value.length - problemCount.value;
    const rest = others > 0 ? `, and ${countText(others, 'is', 'are')} for your information` : '';
    return countText(problemCount.value, 'thing needs attention', 'things need attention') + rest;
  }
  if (agents.value === undefined) return <Status tone="plain">Loading the agents…</Status>;
  return <Status tone="good">Nothing needs attention</Status>;
}

export function ProblemList() {
  return (
    <section class="card stack tight" aria-label="Problems">
      <h2 aria-live="polite">
        <Verdict />
      </h2>
      <ul hidden={problems.value.length === 0}>
        {problems.value.map(({ tone, title, cause, advice, link }) => (
          <li key={advice} class="row item problem">
            <div class="item-text">
              <strong>
                <Status tone={tone}>{title}</Status>
              </strong>
              {cause && <p class="cause">{cause}</p>}
              <p class="muted">
                <WithCode text={advice} />
              </p>
            </div>
            {link && (
              <a class="button" href={linkTo(link.view, link.item, link.query)}>
                {link.text}
              </a>
            )}
          </li>
        ))}
      </ul>
    </section>
  );
}
