import { commandsPart } from './commands.ts';
import { errorsPart } from './errors.ts';
import { eventsPart } from './events.ts';
import { limitsPart } from './limits/table.ts';
import { llmsText } from './llms.ts';
import { withGenerated } from './markdown.ts';
import { metricsPart } from './metrics.ts';
import { routesPart } from './routes.ts';
import { settingsPart } from './settings.ts';

type Generated = readonly [path: string, textOf: () => string];

function referencePage(name: string, partOf: () => string): Generated {
  const path = `docs/reference/${name}.md`;
  return [path, () => withGenerated(path, partOf())];
}

/** Each generated file, with the function that returns its current text. */
export const generated: readonly Generated[] = [
  referencePage('commands', commandsPart),
  referencePage('errors', errorsPart),
  referencePage('events', eventsPart),
  referencePage('guarantees', limitsPart),
  referencePage('metrics', metricsPart),
  referencePage('routes', routesPart),
  referencePage('settings', settingsPart),
  ['llms.txt', llmsText],
];
