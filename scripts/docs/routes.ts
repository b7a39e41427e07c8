import { describeApi } from '../../node/http/routes/all-routes.ts';
import { anchorOf, blocks, code, codes, prose, sentence } from './markdown.ts';

type Document = ReturnType<typeof describeApi>;
type Operation = Document['paths'][string][string];

interface Schema {
  $ref?: string;
  properties?: Record<string, unknown>;
  required?: string[];
}

function accessOf(operation: Operation): string {
  if (!('x-role' in operation)) return 'Token: none';
  const rights = operation['x-rights'] ?? [];
  const byRight = rights.length === 0 ? '' : `, or the right ${rights.map(code).join(' or ')}`;
  return `Token: the role ${code(operation['x-role'])}${byRight}`;
}

/** The fields of a JSON body, with the required ones in bold. */
function bodyFields({ requestBody }: Operation, { components }: Document): string {
  const content = requestBody?.content as Record<string, { schema?: Schema }> | undefined;
  const given = content?.['application/json']?.schema;
  const title = given?.$ref?.split('/').at(-1);
  const { properties = {}, required = [] }: Schema = (title === undefined ? given : components.schemas[title]) ?? {};
  return Object.keys(properties)
    .map((name) => (required.includes(name) ? `**${code(name)}**` : code(name)))
    .join(', ');
}

/** The route's own error codes, with which the descriptions of its answers begin. */
const errorsOf = ({ responses }: Operation): string[] =>
  Object.values(responses).flatMap(({ description }) =>
    [...description.matchAll(/^`(\w+)`: /gm)].map(([, name = '']) => name),
  );

function sectionOf(name: string, operation: Operation, document: Document): string {
  const { summary, description = '', parameters } = operation;
  const parametersIn = (place: string): string =>
    codes(parameters.filter((parameter) => parameter.in === place).map((parameter) => parameter.name));
  const lists = {
    Query: parametersIn('query'),
    Header: parametersIn('header'),
    Body: bodyFields(operation, document),
    Errors: codes(errorsOf(operation)),
  };
  const facts = Object.entries(lists).flatMap(([label, names]) => (names === '' ? [] : [`${label}: ${names}`]));
  return blocks(
    `### ${code(name)}`,
    `${sentence(summary)} ${prose(description)}`.trimEnd(),
    [accessOf(operation), ...facts].map((fact) => `* ${fact}`).join('\n'),
  );
}

/** Every route of the OpenAPI document, under its tag. */
export function routesPart(): string {
  const document = describeApi();
  const routes = Object.entries(document.paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => ({ name: `${method.toUpperCase()} ${path}`, operation })),
  );
  const byTag = Map.groupBy(routes, ({ operation }) => operation.tags[0]);
  const tags = document.tags.map(({ name }) => name);
  return blocks(
    tags.map((tag) => `[${tag}](#${anchorOf(tag)})`).join(' · '),
    ...tags.flatMap((tag) => [
      `## ${tag}`,
      ...(byTag.get(tag) ?? []).map(({ name, operation }) => sectionOf(name, operation, document)),
    ]),
  );
}
