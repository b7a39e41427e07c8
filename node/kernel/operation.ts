import { type Static, type TObject, type TProperties, type TSchema, Type } from 'typebox';
import type { Typed } from './declared.ts';
import type { Check } from './interface/checks.ts';
import { consistencies } from './interface/operation.ts';
import type { Right, Role } from './model/requester.ts';
import type { OperationKind, RecordChecks, Registry } from './registry.ts';
import { noModules } from './registry.ts';
import { checkOf, optional, text } from './schema.ts';

/**
 * How an operation appears in the HTTP API. Field names are those of the input. Bodies and answers spell them in
 * snake_case, queries in kebab-case. A field that is listed nowhere cannot be set over HTTP.
 */
export interface RouteOptions<Field extends string = string> {
  method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  /** `:name` stands for one part of the path, and a last `*` for all the rest. */
  url: string;
  /** What the route does, in one sentence without a full stop. */
  summary: string;
  /** Special cases, in whole sentences. */
  description?: string;
  /** The heading in OpenAPI; the module's title when omitted. */
  tag?: string;
  /** The lowest role that may use the route: `read` for `GET`, and `operate` otherwise, when omitted. */
  role?: Role;
  /** Each of these rights allows the route as well. */
  rights?: readonly Right[];
  /** Codes of the errors that are particular to this route. */
  errors?: readonly string[];
  /** The fields for the placeholders of `url`, in their order; fields of the same names when omitted. */
  path?: readonly Field[];
  query?: readonly Field[];
  /** Unknown parameters of the query are refused, where a misspelt one would widen the request. */
  isQueryClosed?: true;
  body?: readonly Field[];
  /** Unknown fields of the body are ignored instead of refused. */
  isBodyOpen?: true;
  /** The field that gets the name of the request's token. */
  caller?: Field;
  /** Values for fields that the request leaves out. The `consistency` of a query is `linearizable` by default. */
  defaults?: { readonly [_ in Field]?: unknown };
  /** Names in queries, bodies and answers that are not derived from their field. */
  names?: Readonly<Record<string, string>>;
  /** The part of the output that HTTP may show; all of it when omitted. `routeOf` can compute further fields. */
  answer?: TSchema;
  /** The answer's field for an output that is a list. */
  listedAs?: string;
}

const consistency = optional(Type.Enum([...consistencies], { description: 'how fresh the answer must be' }));

/** For the input of a query that only the leader's controllers can answer. */
export const leaderOnly = { consistency: Type.Literal('leader') };

export const clusterUrl = '/api/v1/cluster';

/** For the route of a query that the node answers by its `runsOn`, unless the request names a consistency. */
export const anyConsistency = { query: ['consistency'], defaults: { consistency: undefined } } as const;

/** For the route of a query that is `leaderOnly`. */
export const fromLeader = { defaults: { consistency: 'leader' } } as const;

/** For the input of a query that returns a `Page` of a list. */
export const pageFields = {
  limit: optional(Type.Integer({ minimum: 1, maximum: Number.MAX_SAFE_INTEGER })),
  after: optional(text('only items after this one: the `next` of the previous answer')),
};

type Kind = OperationKind['kind'];
type FieldsOf<K extends Kind, Input> = K extends 'query'
  ? Input & Omit<{ consistency: typeof consistency }, keyof Input>
  : Input;

export interface OperationDeclaration<
  K extends Kind = Kind,
  Fields extends TProperties = TProperties,
  Output extends TSchema = TSchema,
  Route = unknown,
> extends OperationKind {
  kind: K;
  /** The schemas of the input's fields. */
  fields: Fields;
  output: Output;
  route: Route;
}

/**
 * Declares an operation. Its check, its types, its route, its part of OpenAPI and the types of clients follow from this.
 * `input` has no field `type`, which names the operation; a query gets the field `consistency` by itself.
 */
export function defineOperation<
  K extends Kind,
  Input extends TProperties & { type?: never },
  Output extends TSchema,
  const Route extends RouteOptions<keyof FieldsOf<K, Input> & string> | undefined = undefined,
>(
  declared: Omit<OperationKind, 'check'> & {
    kind: K;
    input: Input;
    /** A condition between fields that are each valid. Returns what is wrong, as `field: rule`. */
    rule?(input: Static<TObject<NoInfer<Input>>>, modules: Registry): string | undefined;
    output: Output;
    route?: Route;
  },
): OperationDeclaration<K, FieldsOf<K, Input>, Output, Route> &
  Typed<{ input: Static<TObject<FieldsOf<K, Input>>>; output: Static<Output> }> {
  const { input, rule, route, ...rest } = declared;
  const fields = {
    ...input,
    ...(rest.kind === 'query' && { consistency: input['consistency'] ?? consistency }),
  } as FieldsOf<K, Input>;
  const checkAll = checkOf(fields);
  const checkOthers = new WeakMap<readonly string[], Check>();
  const checkWithout = (checked: readonly string[]): Check =>
    checkOf(Object.fromEntries(Object.entries(fields).filter(([name]) => !checked.includes(name))));
  const check: OperationKind['check'] = (given, modules = noModules, checked) => {
    const checkFields = checked === undefined ? checkAll : checkOthers.getOrInsertComputed(checked, checkWithout);
    return checkFields(given) ?? rule?.(given as never, modules);
  };
  return { ...rest, fields, route: route as Route, check };
}

type RecordOf<Kinds extends Record<string, TProperties>> = {
  [K in keyof Kinds]: { kind: K } & Static<TObject<Kinds[K]>>;
}[keyof Kinds];

/** Declares the pieces in which a restore brings a module's state into a cluster: the fields of each kind of record. */
export const defineRecords = <Kinds extends Record<string, TProperties>>(
  kinds: Kinds,
): RecordChecks & Typed<{ record: RecordOf<Kinds> }> =>
  new Map(Object.entries(kinds).map(([kind, fields]) => [kind, checkOf(fields)]));
