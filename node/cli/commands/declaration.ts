import { readFile } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { isPair, isScalar, parseDocument, visit } from 'yaml';
import type { ConstraintsBody } from '../../agents/operations/answers.ts';
import { fileText, isGarbled, withLineFeeds } from '../../lib/file-text.ts';
import { UsageError } from '../output/command-error.ts';
import { typePattern } from '../packaging/bundle.ts';

/** The declared settings of a group, with the field names of the API and with defaults filled in. */
export interface DeclaredGroup {
  type: string;
  replicas: number;
  strategy: string;
  capabilities: string[];
  constraints: ConstraintsBody;
  holders: number;
  topics: string[];
  partition: string;
  together: boolean;
  priority: number;
  preempt: boolean;
}

/** Content of a declaration file: the types and groups that a cluster should have. */
export interface Declaration {
  /** Type name → folder with its code. */
  types: Map<string, string>;
  groups: Map<string, DeclaredGroup>;
}

type Fields = Record<string, unknown>;
const textBytesMax = 1024 * 1024;
/** Limit for YAML aliases, because a short text can expand to a very long one. */
const maxAliasCount = 100;
const isText = (value: unknown): boolean => typeof value === 'string';
const isFlag = (value: unknown): boolean => typeof value === 'boolean';
const isTexts = (value: unknown): boolean => Array.isArray(value) && value.every(isText);
const isMap = (value: unknown): value is Fields => typeof value === 'object' && value !== null && !Array.isArray(value);
const isCount = (value: unknown): boolean => Number.isInteger(value) && Number(value) >= 0;

/**
 * For each field of a group: its check, a description of valid values, and its default. The cluster checks the rest.
 */
const fields: {
  [F in keyof DeclaredGroup]: [isRight: (value: unknown) => boolean, rule: string, otherwise?: unknown];
} = {
  type: [isText, 'the name of a type'],
  replicas: [isCount, 'a whole number: the number of agents'],
  strategy: [(value) => isText(value) || isMap(value), 'the name of a strategy, or names with weights', 'least_loaded'],
  capabilities: [isTexts, 'a list of texts', []],
  constraints: [isMap, 'a mapping as "conclave api Deployment" describes it', {}],
  holders: [isCount, 'a whole number', 3],
  topics: [isTexts, 'a list of texts', []],
  partition: [(value) => value === 'fenced' || value === 'autonomous', 'fenced or autonomous', 'fenced'],
  together: [isFlag, 'true or false', false],
  priority: [isCount, 'a whole number from 0 to 9', 5],
  preempt: [isFlag, 'true or false', false],
};

/**
 * Replaces non-breaking spaces in the indentation and after `:` and `-`. Text that was copied from a web page has them,
 * and YAML takes them for letters.
 */
const withPlainBlanks = (text: string): string =>
  text.replace(/^[ \u00a0]+|(?<=[:-])\u00a0+/gm, (blanks) => ' '.repeat(blanks.length));

/** The fields whose values are names or lists of names. */
const nameFields = new Set(['type', 'capabilities', 'topics', 'tolerations', 'to']);

/** Parses YAML, which includes JSON. Keys, names and folders stay as they are written: YAML reads `007` as 7. */
function parseKeepingNames(text: string): unknown {
  const document = parseDocument(text, { stringKeys: true });
  if (document.errors[0] !== undefined) throw document.errors[0];
  visit(document, {
    Scalar(_, scalar, path) {
      const keys = path.filter(isPair).map(({ key }) => (isScalar(key) ? String(key.value) : ''));
      const isName = keys[0] === 'types' || (keys.length > 2 && nameFields.has(keys.at(-1) ?? ''));
      if (isName && scalar.value !== null && !keys.includes('resources', 3)) scalar.value = scalar.source;
    },
  });
  return document.toJS({ maxAliasCount });
}

/** Reads a declaration in YAML or JSON from a file, or from the standard input for `-`. Throws `UsageError`. */
export async function readDeclaration(file: string): Promise<Declaration> {
  const name = file === '-' ? 'the standard input' : file;
  const wrong = (what: string): UsageError => new UsageError(`In ${name}: ${what}. Nothing was changed.`);
  let text: string;
  try {
    text = withLineFeeds(fileText(file === '-' ? await buffer(process.stdin) : await readFile(file)));
  } catch (error) {
    throw new UsageError(`${name} cannot be read: ${(error as Error).message}. Nothing was changed.`);
  }
  if (text.length > textBytesMax) throw wrong(`it is longer than ${textBytesMax} characters`);
  let value: unknown;
  try {
    value = parseKeepingNames(withPlainBlanks(text));
  } catch (error) {
    // The other lines are an excerpt of the file.
    throw wrong((error as Error).message.split(/:?\n/, 1)[0] ?? '');
  }
  if (isGarbled(JSON.stringify(value) ?? '')) throw wrong('some characters are not valid UTF-8. Save it as UTF-8');
  return declarationIn(value, file === '-' ? '.' : dirname(file), wrong);
}

function declarationIn(value: unknown, folder: string, wrong: (what: string) => UsageError): Declaration {
  if (!isMap(value)) throw wrong('there are neither "types" nor "groups"');
  const { types = {}, groups = {}, ...others } = value;
  const [other] = Object.keys(others);
  if (other !== undefined) throw wrong(`"${other}" is unknown; use "types" and "groups"`);
  const entries = (what: string, map: unknown): [string, unknown][] => {
    if (map !== null && !isMap(map)) throw wrong(`"${what}" is no mapping from names`);
    const found = Object.entries(map ?? {});
    const bad = found.find(([name]) => !typePattern.test(name));
    if (bad !== undefined) throw wrong(`"${bad[0]}" cannot be a name of ${what}`);
    return found;
  };
  const declared = {
    types: new Map(
      entries('types', types).map(([type, path]): [string, string] => {
        if (typeof path !== 'string') throw wrong(`type ${type} needs the folder with its code`);
        return [type, resolve(folder, path)];
      }),
    ),
    groups: new Map(entries('groups', groups).map(([group, given]) => [group, groupIn(group, given, wrong)] as const)),
  };
  return declared;
}

/** Formats the weights of strategies as the API does. */
const mixText = (weights: Fields): string =>
  Object.entries(weights)
    .map(([name, weight]) => `${name}=${weight}`)
    .join(',');

function groupIn(group: string, given: unknown, wrong: (what: string) => UsageError): DeclaredGroup {
  if (!isMap(given)) throw wrong(`group ${group} needs "replicas"`);
  const unknown = Object.keys(given).find((field) => !Object.hasOwn(fields, field));
  if (unknown !== undefined) {
    throw wrong(`group ${group} has the unknown field "${unknown}"; the fields are ${Object.keys(fields).join(', ')}`);
  }
  const all = Object.entries(fields).map(([field, [isRight, rule, otherwise]]) => {
    const value = given[field] ?? (field === 'type' ? group : otherwise);
    if (!isRight(value)) throw wrong(`"${field}" of group ${group} has to be ${rule}`);
    if (field === 'strategy' && isMap(value)) return [field, mixText(value)];
    return [field, Array.isArray(value) ? [...new Set(value)] : value];
  });
  return Object.fromEntries(all) as DeclaredGroup;
}
