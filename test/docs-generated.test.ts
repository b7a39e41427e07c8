import { globSync } from 'node:fs';
import { expect, it } from 'vitest';
import { modules } from '../node/modules.ts';
import { generated } from '../scripts/docs/generated.ts';
import { indexedPages } from '../scripts/docs/llms.ts';
import { prose, read, root, table } from '../scripts/docs/markdown.ts';

const unlisted = (page: string, names: Iterable<string>): string[] => {
  const text = read(`docs/reference/${page}`);
  return [...names].filter((name) => !text.includes(`| \`${name}\``));
};

it.each(generated)('%s is current ("npm run docs" writes it)', (path, textOf) => {
  expect(read(path)).toBe(textOf());
});

it('every error and every event has a row', () => {
  expect(unlisted('errors.md', modules.errors.keys())).toEqual([]);
  expect(unlisted('events.md', modules.events.keys())).toEqual([]);
});

it('every error of the model gateway has a row', () => {
  const sources = globSync('node/features/gateway/host/*.ts', { cwd: root }).map(read);
  const names = sources.flatMap((text) => text.match(/(?<=new Refusal\(\s*\d+,\s*')[a-z_]+/g) ?? []);
  expect(names.length).toBeGreaterThan(20);
  expect(unlisted('errors.md', names)).toEqual([]);
});

it('every metric that the sources name has a row', () => {
  const sources = globSync('node/{host,features}/**/*.ts', { cwd: root }).map(read);
  const names = sources.flatMap((text) => text.match(/(?<=')(conclave|process)_[a-z_]+(?=')/g) ?? []);
  expect(names.length).toBeGreaterThan(40);
  expect(unlisted('metrics.md', names)).toEqual([]);
});

it('every limit has a value', () => {
  expect(read('docs/reference/guarantees.md')).not.toMatch(/undefined|NaN/);
});

it('the index, and so llms.txt, has every page in the folders of the manual', () => {
  const indexed = new Set(indexedPages().flatMap(([, paths]) => paths));
  const pages = globSync('docs/{start,build,operate,extend,reference,design}/*.md', { cwd: root });
  expect(pages.filter((page) => !indexed.has(page))).toEqual([]);
});

it('text of the code is not taken for HTML, emphasis or the border of a cell', () => {
  expect(table(['a'], [[prose('<node> or *, `<a|b>`')]])).toBe('| a |\n| --- |\n| \\<node> or \\*, `<a\\|b>` |');
});
