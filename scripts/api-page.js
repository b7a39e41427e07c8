// Writes the table of routes in docs/api.md from the routes of the program: `node scripts/api-page.js`.
import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describeApi } from '../node/http/routes/all-routes.ts';

const page = new URL('../docs/api.md', import.meta.url);
const begin = '<!-- routes: written by scripts/api-page.js -->';
const end = '<!-- end of routes -->';

/** The page's text with a table that matches the program. */
export function withRoutes(text) {
  const { tags, paths } = describeApi();
  const routes = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, { tags: own, summary }]) => ({
      tag: own[0],
      row: `| \`${method.toUpperCase()} ${path}\` | ${summary} |`,
    })),
  );
  const rows = tags.flatMap(({ name }) => routes.filter(({ tag }) => tag === name).map(({ row }) => row));
  const [before, rest = ''] = text.split(begin);
  const [, after] = rest.split(end);
  if (after === undefined) throw new Error(`docs/api.md lacks the lines '${begin}' and '${end}'`);
  const table = ['| route | does |', '| --- | --- |', ...rows].join('\n');
  return `${before}${begin}\n\n${table}\n\n${end}${after}`;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) writeFileSync(page, withRoutes(readFileSync(page, 'utf8')));
