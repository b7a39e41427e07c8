// Renders the Helm chart into plain manifests: `node scripts/manifests.ts`, with `helm` on the PATH. Each file gets a
// hash of the chart and of its own text, so that a test without Helm finds a change of either.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));
export const chart = join(root, 'deploy', 'kubernetes', 'chart');

export interface Rendering {
  file: string;
  /** Options of `helm template`. */
  options: readonly string[];
}

export const plainManifests: Rendering = {
  file: join(root, 'deploy', 'kubernetes', 'conclave.yaml'),
  options: ['--set', 'image=conclave:local,keysSecret=conclave-keys,tlsSecret=conclave-tls'],
};

/** Takes the branches of the templates that the defaults leave out. */
export const allOptions: Rendering = {
  file: join(root, 'test', 'deploy', 'all-options.yaml'),
  options: ['--values', join(root, 'test', 'deploy', 'all-values.yaml')],
};

/** The first lines of a file with this body. */
export function headerOf({ options }: Rendering, body: string): string {
  const entries = readdirSync(chart, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const hash = createHash('sha256').update(body);
  for (const path of entries.map(({ parentPath, name }) => join(parentPath, name)).sort())
    hash.update(`${relative(chart, path)}\0`).update(readFileSync(path));
  for (const option of options) hash.update(option.startsWith(root) ? readFileSync(option) : option);
  return `# Rendered from the chart by scripts/manifests.ts (${hash.digest('hex').slice(0, 16)}).\n`;
}

export function render(rendering: Rendering): string {
  const body = execFileSync('helm', ['template', 'conclave', chart, ...rendering.options], { encoding: 'utf8' });
  return headerOf(rendering, body) + body;
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  for (const rendering of [plainManifests, allOptions]) writeFileSync(rendering.file, render(rendering));
