import { globSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { errors } from '../node/kernel/model/errors.ts';
import { modules } from '../node/modules.ts';

const errorCodes = [...modules.errors.keys()];
const page = readFileSync(new URL('../docs/errors.md', import.meta.url), 'utf8');

/** The codes in the rows of the page's first table: | status | meaning | codes | */
const listed = [...page.matchAll(/^\| (\d{3}|—) \| .+ \| (.+) \|$/gm)].flatMap(([, status, codes = '']) =>
  codes.split(', ').map((code) => `${code.replaceAll('`', '')} ${status === '—' ? 0 : status}`),
);

it('docs/errors.md lists every error once, with its HTTP status', () => {
  expect(listed.toSorted()).toEqual(errorCodes.map((code) => `${code} ${modules.statusOf(code)}`).toSorted());
});

it('every error is raised somewhere', () => {
  const root = new URL('..', import.meta.url);
  const sources = globSync('node/**/*.ts', { cwd: root }).map((file) => readFileSync(new URL(file, root), 'utf8'));
  const raised = new Set(
    sources.flatMap((text) => [...text.matchAll(/[eE]rrors\s*\.(\w+)\(/g)].map(([, code]) => code)),
  );
  expect(errorCodes.filter((code) => !raised.has(code))).toEqual([]);
});

it('a temporary refusal has no stack, and later errors have theirs', () => {
  expect(errors.leaderUnknown({}).stack).not.toContain('errors.test.ts');
  expect(errors.backlogFull({ what: 'tasks', max: 1 }).stack).not.toContain('errors.test.ts');
  expect(errors.internal({ reason: 'a defect' }).stack).toContain('errors.test.ts');
});
