// Writes the tables of events in docs/events.md from the events of the program: `node scripts/events-page.js`.

import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { modules } from '../node/modules.ts';

const page = new URL('../docs/events.md', import.meta.url);
const begin = '<!-- events: written by scripts/events-page.js -->';
const end = '<!-- end of events -->';

/** The codes of one level, those that only one node has with an asterisk. */
const eventsOf = (wanted) =>
  [...modules.events]
    .filter(([, { level }]) => level === wanted)
    .map(([code, { scope, meaning }]) => ({ name: `\`${code}\`${scope === 'node' ? '\\*' : ''}`, meaning }));

const tableOf = (level) => [
  '| event | meaning |',
  '| --- | --- |',
  ...eventsOf(level).map(({ name, meaning }) => `| ${name} | ${meaning} |`),
];

/** The page's text with events that match the program. */
export function withEvents(text) {
  const parts = [
    '### error: an operator must act',
    '',
    ...tableOf('error'),
    '',
    '### warn: an operator should look',
    '',
    ...tableOf('warn'),
    '',
    '### info: useful when something else went wrong',
    '',
    eventsOf('info')
      .map(({ name }) => name)
      .join(', '),
  ];
  const [before, rest] = text.split(begin);
  const after = rest?.split(end)[1];
  if (after === undefined) throw new Error(`docs/events.md lacks the lines "${begin}" and "${end}"`);
  return `${before}${begin}\n\n${parts.join('\n')}\n\n${end}${after}`;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) writeFileSync(page, withEvents(readFileSync(page, 'utf8')));
