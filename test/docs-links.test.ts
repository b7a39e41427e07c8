import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';

const root = join(import.meta.dirname, '..');
const foreign = new Set(['node_modules', 'dist', 'coverage']);
const pages = globSync('**/*.md', { cwd: root, exclude: (name) => foreign.has(name) });

const withoutCode = (text: string): string => text.replaceAll(/^```.*?^```/gms, '');

/** The anchor that GitHub gives a heading. */
const anchorOf = (heading: string): string =>
  heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-');

function anchorsIn(page: string): string[] {
  const headings = withoutCode(readFileSync(page, 'utf8')).matchAll(/^#+ (.+)$/gm);
  return [...headings].map(([, heading = '']) => anchorOf(heading));
}

/** Links of a page to files or headings that do not exist. */
function brokenLinks(page: string, text: string): string[] {
  const links = [...withoutCode(text).matchAll(/\]\(([^)\s]+)\)/g)].map(([, link = '']) => link);
  return links.filter((link) => {
    if (/^https?:/.test(link)) return false;
    const [file = '', anchor] = link.split('#');
    const target = file === '' ? join(root, page) : join(root, dirname(page), file);
    return !existsSync(target) || (anchor !== undefined && !anchorsIn(target).includes(anchor));
  });
}

describe('links in the documentation', () => {
  it('every link leads to a file and a heading that exist', () => {
    expect(pages).toContain('docs/operate/deploy.md');
    expect(pages.flatMap((page) => brokenLinks(page, readFileSync(join(root, page), 'utf8')))).toEqual([]);
  });

  it('the check finds a missing file and a missing heading', () => {
    const text = '[a](routes.md#health) [b](routes.md#nowhere) [c](nowhere.md) [d](https://example.com/nowhere.md)';
    expect(brokenLinks('docs/reference/errors.md', text)).toEqual(['routes.md#nowhere', 'nowhere.md']);
  });
});
