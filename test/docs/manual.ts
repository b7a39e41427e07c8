import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export const root = join(import.meta.dirname, '../..');

/** The README, then the manual, with the tutorials first: later pages build on their files. */
export const pages = [
  ...new Set(['README.md', 'docs/start/*.md', 'docs/**/*.md'].flatMap((glob) => globSync(glob, { cwd: root }).sort())),
];

/** A fenced block of a page. */
export interface Block {
  page: string;
  /** The nearest heading above the block. */
  heading: string;
  language: string;
  code: string;
}

export function blocksOf(page: string): Block[] {
  const blocks: Block[] = [];
  let heading = '';
  const parts = readFileSync(join(root, page), 'utf8').matchAll(/^#+ ([^\n]+)$|^( *)```(\w*)\n(.*?)^\2```$/gms);
  for (const [, title, indent, language = '', code = ''] of parts) {
    if (title !== undefined) heading = title;
    else blocks.push({ page, heading, language, code: code.replaceAll(new RegExp(`^${indent}`, 'gm'), '') });
  }
  return blocks;
}

export const isSource = ({ language }: Block): boolean => ['ts', 'js', 'python'].includes(language);

/** The file that the first line of a block of source code names. */
export function fileOf({ page, code }: Block): string {
  const file = /^(?:\/\/|#) ([\w/.-]+\.(?:ts|m?js|py))\b/.exec(code)?.[1];
  if (file === undefined) throw new Error(`a block of ${page} does not name its file: ${code.slice(0, 80)}`);
  return file;
}

/** The commands of a shell block, each on one line and with its comment. */
export const linesOf = ({ code }: Block): string[] =>
  code
    .replaceAll('\\\n', ' ')
    .split('\n')
    .filter((line) => !/^\s*(#|$)/.test(line));
