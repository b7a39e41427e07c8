import type { Command } from 'commander';
import type * as Api from '../../http/routes/all-routes.ts';
import type { Session } from '../client/session.ts';
import { codesText, isNamed, namesIn, objectText, overviewText, routesIn, routeText } from '../output/api-text.ts';
import { UsageError } from '../output/command-error.ts';
import { print } from '../output/output.ts';
import { similarName } from '../output/wrong-usage.ts';
import { loadBundle } from './load-bundle.ts';

type Document = ReturnType<typeof Api.describeApi>;

/** Explains what a user names: an object, a code, one route, or several whose names have all the words. */
function explain(document: Document, words: readonly string[]): string {
  const named = words.join(' ');
  const { schemas } = document.components;
  const object = Object.hasOwn(schemas, named) ? schemas[named] : undefined;
  if (object !== undefined) return objectText(named, object);
  const codes = codesText(document, named);
  if (codes !== '') return codes;
  const routes = routesIn(document);
  const exact = routes.filter(({ name }) => name === named);
  const used = routes.filter((route) => isNamed(route, named));
  const isIn = (name: string, word: string): boolean => name.toLowerCase().includes(word.toLowerCase());
  const alike = routes.filter(({ name }) => words.every((word) => isIn(name, word)));
  const [first, second] = [exact, used, alike].find((found) => found.length > 0) ?? [];
  if (first === undefined) {
    const mistyped = words.find((word) => !routes.some(({ name }) => isIn(name, word))) ?? named;
    const parts = [
      `The API has no route, object or code "${named}".`,
      similarName(mistyped, namesIn(document)),
      '"conclave api" lists routes and objects.',
    ];
    throw new UsageError(parts.filter((part) => part !== '').join(' '));
  }
  return second === undefined ? routeText(first, schemas) : overviewText(alike, {});
}

/** Registers `conclave api`. The definitions of the routes are a separate bundle, which is loaded when needed. */
export function registerApiCommand(program: Command, session: Session): void {
  program
    .command('api')
    .argument('[what...]', 'route or a part of it, object, or code of an error or event')
    .description('explain the HTTP API: its routes, objects, errors and events')
    .addHelpText(
      'after',
      '\nExamples:\n  conclave api\n  conclave api "POST /api/v1/cluster/agents/deploy"\n  conclave api get state\n' +
        '  conclave api Agent\n  conclave api agentStuck\n  conclave api --json > openapi.json',
    )
    .action((words: string[]) =>
      session.run(async ({ json }) => {
        const { describeApi } = await loadBundle<typeof Api>('api.mjs');
        const document = describeApi();
        const { schemas } = document.components;
        const text = words.length === 0 ? overviewText(routesIn(document), schemas) : explain(document, words);
        print(session.console, json, document, () => text);
      }),
    );
}
