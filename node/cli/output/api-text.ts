import { Help } from 'commander';
import type { describeApi } from '../../http/routes/all-routes.ts';

type Document = ReturnType<typeof describeApi>;

/** The parts of a JSON schema that are shown. */
interface Schema {
  $ref?: string;
  type?: string;
  const?: unknown;
  enum?: readonly unknown[];
  anyOf?: readonly Schema[];
  items?: Schema;
  properties?: Record<string, Schema>;
  required?: readonly string[];
  description?: string;
  default?: unknown;
  minimum?: number;
  maximum?: number;
  maxItems?: number;
}

type Schemas = Readonly<Record<string, Schema>>;
type Row = readonly [term: string, meaning: string];

/** A route, as `GET /api/v1/cluster/status`, with its description. */
type RouteText = Document['paths'][string][string] & { name: string };

export const routesIn = ({ paths }: Document): RouteText[] =>
  Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, route]) => ({ ...route, name: `${method.toUpperCase()} ${path}` })),
  );

/** Whether a route has this name, also with values in place of its parameters, as in the log of a proxy. */
export function isNamed({ name }: RouteText, wanted: string): boolean {
  const given = wanted.split('/');
  const parts = name.split('/');
  return parts.length === given.length && parts.every((part, at) => part === given[at] || part.startsWith('{'));
}

/** Rows under a heading, in the layout of `conclave help`. */
function section(heading: string, rows: readonly Row[]): string {
  if (rows.length === 0) return '';
  const help = new Help();
  help.helpWidth = process.stdout.columns ?? 120;
  const width = Math.max(...rows.map(([term]) => term.length));
  return [`\n${heading}:`, ...rows.map(([term, meaning]) => help.formatItem(term, width, meaning, help))].join('\n');
}

const lines = (...parts: readonly string[]): string => parts.filter((part) => part !== '').join('\n');

function rangeOf({ minimum, maximum = Number.MAX_SAFE_INTEGER }: Schema): string {
  if (minimum === undefined) return 'whole number';
  const from = minimum.toLocaleString('en');
  return maximum === Number.MAX_SAFE_INTEGER ? `at least ${from}` : `${from} to ${maximum.toLocaleString('en')}`;
}

const kinds: Record<string, string> = { boolean: 'true or false', string: 'text', null: 'null' };

/** The name of the object that a reference means. */
const nameOf = (reference: string): string => reference.split('/').at(-1) ?? '';

/** The values that a field may have, as short as they can be told. */
function valuesOf(schema: Schema): string {
  const { $ref, type = 'JSON', const: only, enum: choices, anyOf, items, maxItems } = schema;
  if ($ref !== undefined) return nameOf($ref);
  if (only !== undefined) return String(only);
  if (choices !== undefined) return choices.join(', ');
  if (anyOf !== undefined) return isCode(schema) ? 'text' : anyOf.map(valuesOf).join(' or ');
  if (type === 'integer') return rangeOf(schema);
  if (items === undefined) return kinds[type] ?? type;
  return `list of ${valuesOf(items)}${maxItems === undefined ? '' : `, at most ${maxItems.toLocaleString('en')}`}`;
}

/** Whether a field has one of some codes, each with its meaning. */
const isCode = ({ anyOf = [] }: Schema): boolean => anyOf.some((each) => each.const !== undefined);

const meaningsOf = ({ anyOf = [] }: Schema): Row[] =>
  anyOf.flatMap(({ const: code, description = '' }) => (code === undefined ? [] : [[String(code), description]]));

/** The object in a field that may be `null`, or a list of objects. */
function objectIn({ items, anyOf, ...schema }: Schema): Schema {
  if (items !== undefined) return objectIn(items);
  return anyOf === undefined ? schema : objectIn(anyOf.find(({ type }) => type === 'object' || type === 'array') ?? {});
}

const withMeaning = (values: string, { description }: { description?: string | undefined }): string =>
  description === undefined ? values : `${values} - ${description}`;

/** One row for each field, with those of its own fields behind it. */
function fieldsOf(schema: Schema, isRequest: boolean, indent = ''): Row[] {
  const { properties = {}, required = [] } = objectIn(schema);
  return Object.entries(properties).flatMap(([name, field]): Row[] => {
    const needed = isRequest && required.includes(name) ? ' (needed)' : '';
    const preset = field.default === undefined ? '' : `; default ${field.default}`;
    const own = isCode(field) ? meaningsOf(field) : fieldsOf(field, isRequest);
    return [
      [`${indent}${name}${needed}`, withMeaning(`${valuesOf(field)}${preset}`, field)],
      ...own.map(([term, meaning]): Row => [`${indent}  ${term}`, meaning]),
    ];
  });
}

/** The rows of a body or an answer. Only the objects inside of it are named and not explained. */
function rowsOf(content: object | undefined, schemas: Schemas, isRequest: boolean): Row[] {
  const { 'application/json': json } = (content ?? {}) as { 'application/json'?: { schema: Schema } };
  if (json === undefined) return content === undefined ? [] : [['bytes', '']];
  const { $ref } = json.schema;
  const schema = $ref === undefined ? json.schema : schemas[nameOf($ref)];
  const list = schema?.items === undefined ? [] : [[valuesOf(schema), ''] as const];
  return [...list, ...fieldsOf(schema ?? {}, isRequest)];
}

/** Explains one route with its parameters, body, answer and errors. */
export function routeText(route: RouteText, schemas: Schemas): string {
  const { name, summary, description = '', parameters, requestBody, responses } = route;
  const [[status, { content }] = ['', { content: {} }], ...errors] = Object.entries(responses);
  const body = rowsOf(requestBody?.content, schemas, true);
  const answer = rowsOf(content, schemas, false);
  const objects = Object.keys(schemas).filter((object) =>
    [...body, ...answer].flat().some((shown) => new RegExp(`^(list of )?${object}\\b`).test(shown)),
  );
  return lines(
    name,
    `${summary}.`,
    description === '' ? '' : `\n${new Help().boxWrap(description, process.stdout.columns ?? 120)}`,
    section(
      'Parameters',
      parameters.map(({ name: parameter, schema, description: about }) => [
        parameter,
        withMeaning(valuesOf(schema as Schema), { description: about as string | undefined }),
      ]),
    ),
    section('Body', body),
    section(`Answer, status ${status}`, answer),
    section(
      'Errors, besides those of every route',
      errors.flatMap(([refused, { description: codes }]): Row[] =>
        refused === 'default' ? [] : [[refused, codes.replaceAll('\n\n', '\n')]],
      ),
    ),
    objects.length === 0 ? '' : `\nSee also: ${objects.map((object) => `conclave api ${object}`).join(', ')}`,
  );
}

/** Explains an object that several routes take or answer. */
export const objectText = (name: string, schema: Schema): string => section(name, fieldsOf(schema, false)).trimStart();

const codesIn = (schema: Schema): Row[] => [
  ...meaningsOf(schema),
  ...Object.values(schema.properties ?? {}).flatMap(codesIn),
];

/** Explains a code; empty if no event or error has it. */
export function codesText({ components }: Document, wanted: string): string {
  const found = Object.entries(components.schemas).flatMap(([name, schema]) =>
    codesIn(schema).flatMap(([code, meaning]): Row[] => (code === wanted ? [[name, meaning]] : [])),
  );
  return section(wanted, found).trimStart();
}

/** Everything that `conclave api` explains: objects, codes, and routes, also by their paths or single words of them. */
export function namesIn(document: Document): string[] {
  const { schemas } = document.components;
  const codes = Object.values(schemas).flatMap((schema) => codesIn(schema).map(([code]) => code));
  const paths = Object.keys(document.paths);
  const routes = routesIn(document).map(({ name }) => name);
  return [
    ...Object.keys(schemas),
    ...codes,
    ...routes,
    ...paths,
    ...paths.flatMap((path) => path.match(/[^/]+/g) ?? []),
  ];
}

/** Lists routes by group, and the objects that have a name. */
export function overviewText(routes: readonly RouteText[], objects: object): string {
  const groups = Map.groupBy(routes, ({ tags: [tag] }) => tag ?? '');
  const names = Object.keys(objects).join(', ');
  return lines(
    ...[...groups].map(([tag, own]) =>
      section(
        tag,
        own.map(({ name, summary }) => [name, summary]),
      ),
    ),
    names === '' ? '' : `\nObjects: ${names}\n"conclave api <route or object>" explains one of them.`,
  ).trimStart();
}
