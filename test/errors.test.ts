import { globSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { errors } from '../node/kernel/model/errors.ts';
import { modules } from '../node/modules.ts';

const errorCodes = [...modules.errors.keys()];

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
