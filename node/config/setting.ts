import { EnvironmentError, quoted } from './environment-error.ts';

export type Variables = Readonly<Record<string, string | undefined>>;

/** A row of the reference of settings. The texts are Markdown. */
export interface SettingRow {
  section: string;
  variable: string;
  /** The type or range of valid values. */
  type: string;
  /** The default, or "required"; empty if there is none. */
  default: string;
  description: string;
}

/** An environment variable of a node. */
export interface Setting<T> extends Omit<SettingRow, 'section'> {
  /** Parses and checks the variable. Throws `EnvironmentError`. */
  read(variables: Variables): T;
  /** The error for a problem that shows only later, as in a file that the variable names. `advice` replaces the example. */
  invalid(problem: string, advice?: string): EnvironmentError;
}

/** The settings of one subject, by the names under which the code knows their values. */
export type Section = Readonly<Record<string, Setting<unknown> & SettingRow>>;
export type ValuesOf<S extends Section> = { [K in keyof S]: ReturnType<S[K]['read']> };

/** The syntax of a value, or of each part of a list. */
export interface Form<T> {
  type: string;
  /** Undefined for an invalid text. */
  parse(text: string): T | undefined;
  /** What follows the quoted text in the error. A function returns all that follows the variable's name instead. */
  problem: string | ((text: string) => string);
}

/** A form that takes every text. */
export const anyText = (type: string): Form<string> => ({ type, parse: (text) => text, problem: '' });

/** A form that takes the texts that pass `test`, unchanged. */
export const textWhere = (
  type: string,
  test: RegExp | ((text: string) => boolean),
  problem: Form<string>['problem'],
): Form<string> => ({
  type,
  parse: (text) => ((test instanceof RegExp ? test.test(text) : test(text)) ? text : undefined),
  problem,
});

export const choice = <const T extends string>(known: readonly T[]): Form<T> => ({
  type: known.map((one) => `\`${one}\``).join(', '),
  parse: (text) => known.find((one) => one === text),
  problem: `not one of ${known.join(', ')}`,
});

interface Declaration {
  variable: string;
  /** One sentence for the reference. */
  description: string;
}

interface FormDeclaration<T> extends Declaration {
  form: Form<T>;
  /** A valid value, which errors suggest. */
  example: string;
  /** Describes the default in words, if the user of the value computes it. */
  otherwise?: string;
}

function define<T>(
  { variable, description, example }: Declaration & { example: string },
  shown: Pick<SettingRow, 'type' | 'default'>,
  read: (given: string | undefined, invalid: Setting<T>['invalid']) => T,
): Setting<T> {
  const invalid: Setting<T>['invalid'] = (problem, advice) =>
    new EnvironmentError(variable, problem, advice === undefined ? example : { advice });
  return { variable, description, ...shown, invalid, read: (variables) => read(variables[variable], invalid) };
}

function parse<T>(form: Form<T>, text: string, invalid: Setting<T>['invalid'], verb: 'is' | 'has' = 'is'): T {
  const value = form.parse(text);
  if (value !== undefined) return value;
  const { problem } = form;
  throw invalid(typeof problem === 'string' ? `${verb} ${quoted(text)}, ${problem}` : problem(text));
}

/**
 * A value that may be missing. An empty variable, such as one without a value in a compose file, counts as not set,
 * unless `isVerbatim`: where that would switch something off unnoticed, the empty text is a value.
 */
function optional<T>(declared: FormDeclaration<T> & { isVerbatim?: true }): Setting<T | undefined> {
  const { form, otherwise = '', isVerbatim } = declared;
  return define(declared, { type: form.type, default: otherwise }, (given, invalid) => {
    const text = isVerbatim ? given : given?.trim() || undefined;
    return text === undefined ? undefined : parse(form, text, invalid);
  });
}

function required<T>(declared: FormDeclaration<T>): Setting<T> {
  return define(declared, { type: declared.form.type, default: 'required' }, (given, invalid) => {
    if (!given) throw invalid('is missing');
    return parse(declared.form, given, invalid);
  });
}

/** A value for which `default` stands in if the variable is empty or not set. */
function withDefault<T>(declared: FormDeclaration<T> & { default: string }): Setting<T> {
  const { form } = declared;
  return define(declared, { type: form.type, default: `\`${declared.default}\`` }, (given, invalid) =>
    parse(form, given?.trim() || declared.default, invalid),
  );
}

interface ListDeclaration<T> extends FormDeclaration<T> {
  default?: string;
  /** The largest number of parts, and what errors call them. */
  max?: [count: number, noun: string];
  /** Default: a comma. */
  separator?: RegExp;
  /** Whether repeated parts are dropped. */
  isSet?: true;
}

function list<T>(declared: ListDeclaration<T>): Setting<T[]> {
  const { form, max, separator = ',', isSet, otherwise = '' } = declared;
  const shown = {
    type: `list of ${max === undefined ? '' : `up to ${max[0]} `}${form.type}`,
    default: declared.default === undefined ? otherwise : `\`${declared.default}\``,
  };
  return define(declared, shown, (given = declared.default ?? '', invalid) => {
    const all = given.split(separator).flatMap((part) => part.trim() || []);
    const parts = isSet ? [...new Set(all)] : all;
    if (max !== undefined && parts.length > max[0])
      throw invalid(`has ${parts.length} ${max[1]}, at most ${max[0]} are taken`);
    return parts.map((part) => parse(form, part, invalid, 'has'));
  });
}

/** A value that cannot be empty, and whose default is its example. */
function scalar<T>(declared: Declaration, form: Form<T>, otherwise: string): Setting<T> {
  const shown = { type: form.type, default: `\`${otherwise}\`` };
  return define({ ...declared, example: otherwise }, shown, (given = otherwise, invalid) =>
    parse(form, given.trim(), invalid),
  );
}

function wholeNumber(declared: Declaration & { min: number; max: number; default: number }): Setting<number> {
  const { min, max } = declared;
  const form: Form<number> = {
    type: `${min} to ${max}`,
    parse(text) {
      const value = Number(text);
      return Number.isInteger(value) && value >= min && value <= max ? value : undefined;
    },
    problem: `not a whole number from ${min} to ${max}`,
  };
  return scalar(declared, form, String(declared.default));
}

const oneOf = <const T extends string>(
  declared: Declaration & { values: readonly T[]; default: NoInfer<T> },
): Setting<T> => scalar(declared, choice(declared.values), declared.default);

export const onOrOff: Form<boolean> = {
  ...choice(['off', 'on']),
  parse: (text) => (text === 'on' || text === 'off' ? text === 'on' : undefined),
};

/** A switch that is off by default. */
const toggle = (declared: Declaration): Setting<boolean> => scalar(declared, onOrOff, 'off');

/**
 * A variable that never stops a node, because it may be meant for all programs of a machine. Its user checks it: the value
 * is the text, or else `default`.
 */
function unchecked(declared: Declaration & { type: string; default?: string }): Setting<string | undefined> {
  const shown = { type: declared.type, default: declared.default === undefined ? '' : `\`${declared.default}\`` };
  return define({ ...declared, example: declared.default ?? '' }, shown, (given) => given?.trim() || declared.default);
}

/** The kinds of settings. */
export const setting = { optional, required, withDefault, list, wholeNumber, oneOf, toggle, unchecked };

/** Groups settings under a heading of the reference. */
export function defineSection<S extends Record<string, Setting<unknown>>>(section: string, settings: S) {
  const entries = Object.entries(settings).map(([key, one]) => [key, { ...one, section }]);
  return Object.fromEntries(entries) as { [K in keyof S]: S[K] & SettingRow };
}

/** Reads all settings of a section. Throws `EnvironmentError` for the first invalid one. */
export const readSection = <S extends Section>(section: S, variables: Variables): ValuesOf<S> =>
  Object.fromEntries(Object.entries(section).map(([key, one]) => [key, one.read(variables)])) as ValuesOf<S>;

/** The error for a setting that is not set although `other` needs it. */
export const missingBeside = (missing: Setting<unknown>, other: Setting<unknown>): EnvironmentError =>
  missing.invalid(`is missing beside ${other.variable}`);
