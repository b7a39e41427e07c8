import type { Home, RemoteSite } from '../client/answers.ts';
import { lost } from '../client/connection.ts';
import { countText, timeText } from '../parts/format.ts';
import { Status, type Tone } from '../parts/marks.tsx';

const tones: Record<RemoteSite['state'], Tone> = {
  connected: 'good',
  autonomous: 'warn',
  invited: 'plain',
  expired: 'plain',
  left: 'plain',
};

/** The state of the line, as home or the site sees it. */
export function LineStatus({ line: { state, since_ms: sinceMs } }: { line: RemoteSite | Home }) {
  if (lost.value !== undefined) return <Status tone="warn">unknown</Status>;
  const since = state === 'autonomous' && sinceMs !== null ? ` since ${timeText(sinceMs)}` : '';
  return <Status tone={tones[state]}>{state + since}</Status>;
}

/** What the owner of a site allows, and what not, as facts. */
export function allowanceFacts(allow: Home['allow']): Record<string, string> {
  const switches = Object.entries({
    'code from home': allow.code,
    tasks: allow.tasks,
    'state reads': allow.state_reads,
    'moves to the site': allow.moves_in,
    'moves home': allow.moves_out,
  });
  const namesOf = (isOn: boolean): string[] => switches.flatMap(([name, value]) => (value === isOn ? name : []));
  const amounts = Object.entries(allow.resources).map(([name, amount]) => `${name} ${amount}`);
  return {
    Allowed: [...namesOf(true), ...allow.types.map((type) => `the type ${type}`)].join(', '),
    Refused: namesOf(false).join(', '),
    'At most': [countText(allow.agents_max, 'agent'), ...amounts].join(', '),
    Runtimes: allow.runtimes.join(', '),
  };
}
