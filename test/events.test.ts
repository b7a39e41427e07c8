import { globSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { modules } from '../node/modules.ts';

const root = new URL('..', import.meta.url);
const codes = [...modules.events.keys()];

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
