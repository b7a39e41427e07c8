import { globSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { modules } from '../node/modules.ts';

const root = new URL('..', import.meta.url);
const codes = [...modules.events.keys()];

it('docs/events.md has the events of the node (scripts/events-page.js writes them)', async () => {
  const { withEvents } = await import(new URL('scripts/events-page.js', root).href);
  const page = readFileSync(new URL('docs/events.md', root), 'utf8');
  expect(page).toBe(withEvents(page));
  expect(codes.filter((code) => !page.includes(`\`${code}\``))).toEqual([]);
});

it('every event is reported somewhere', () => {
  const sources = globSync('node/**/*.ts', { cwd: root })
    .filter((file) => !file.endsWith('event-codes.ts'))
    .map((file) => readFileSync(new URL(file, root), 'utf8'))
    .join('\n');
  expect(codes.filter((code) => !sources.includes(`'${code}'`))).toEqual([]);
});

it('an unknown event of a later version counts as a warning', () => {
  expect(modules.levelOf('somethingNew')).toBe('warn');
  expect(modules.levelOf('toString')).toBe('warn');
  expect(modules.isAtLeast('agentStuck', 'warn')).toBe(true);
  expect(modules.isAtLeast('agentPlaced', 'warn')).toBe(false);
});
