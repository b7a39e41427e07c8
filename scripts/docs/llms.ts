import { posix } from 'node:path';
import { blocks, read } from './markdown.ts';

const withoutLinks = (text: string): string => text.replaceAll(/\[([^\]]+)\]\([^)]+\)/g, '$1');

/** The title of a page, and its first paragraph of prose as one line of plain text. */
function openingOf(path: string): { title: string; paragraph: string } {
  const text = read(path).replaceAll(/^```.*?^```/gms, '');
  const title = /^# (.+)$/m.exec(text)?.[1];
  const paragraph = text.split(/\n{2,}/).find((part) => /^(?:[\p{L}`[]|\*\*)/u.test(part));
  if (title === undefined || paragraph === undefined)
    throw new Error(`${path} has no title or no paragraph, so llms.txt was not changed. Give the page both.`);
  return { title, paragraph: withoutLinks(paragraph).replaceAll('**', '').replaceAll(/\s+/g, ' ').trim() };
}

function lineOf(path: string): string {
  const { title, paragraph } = openingOf(path);
  const [first = ''] = paragraph.split(/(?<=[.?]) (?=[\p{Lu}`])/u);
  return `- [${title}](${path}): ${first.replace(/:$/, '.')}`;
}

/** The pages under each heading of the manual's index, by their paths in the repository. */
export function indexedPages(): [heading: string, paths: string[]][] {
  const [, ...sections] = read('docs/README.md').split(/^## /m);
  return sections.map((section) => {
    const links = [...section.matchAll(/\]\(([^)#]+\.md)\)/g)].map(([, link = '']) => posix.join('docs', link));
    return [section.slice(0, section.indexOf('\n')), links];
  });
}

/** The index of the manual for language models, in the format of llmstxt.org. */
export function llmsText(): string {
  const { title, paragraph } = openingOf('README.md');
  const sections = indexedPages().flatMap(([heading, paths]) => [`## ${heading}`, paths.map(lineOf).join('\n')]);
  return `${blocks(`# ${title}`, `> ${paragraph}`, ...sections)}\n`;
}
