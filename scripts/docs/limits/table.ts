import { blocks, table } from '../markdown.ts';
import { agentSubjects } from './agents.ts';
import { clusterSubjects } from './cluster.ts';
import { extensionSubjects } from './extensions.ts';
import { flowSubjects } from './flows.ts';

/** The table of limits, by subject. */
export function limitsPart(): string {
  const subjects = { ...agentSubjects, ...flowSubjects, ...clusterSubjects, ...extensionSubjects };
  return blocks(
    ...Object.entries(subjects).flatMap(([heading, rows]) => [
      `### ${heading}`,
      table(['what', 'limit', 'past the limit'], rows),
    ]),
  );
}
