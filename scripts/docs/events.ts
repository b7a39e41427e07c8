import type { EventLevel } from '../../node/kernel/model/event-codes.ts';
import { modules } from '../../node/modules.ts';
import { blocks, code, prose, table } from './markdown.ts';

const headings: Record<EventLevel, string> = {
  error: 'error: an operator must act',
  warn: 'warn: an operator should look',
  info: 'info: useful when something else went wrong',
};

/** Every event with its meaning, by level. An asterisk marks those that only one node has. */
export function eventsPart(): string {
  const sections = Object.entries(headings).flatMap(([wanted, heading]) => {
    const rows = [...modules.events]
      .filter(([, { level }]) => level === wanted)
      .map(([name, { scope, meaning }]) => [code(name) + (scope === 'node' ? '\\*' : ''), prose(meaning)]);
    return [`## ${heading}`, table(['event', 'meaning'], rows)];
  });
  return blocks(...sections);
}
