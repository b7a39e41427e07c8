import type { Static, TSchema } from 'typebox';
import type { Declaration, TypeIn } from '../../kernel/declared.ts';

// What `operation-routes.ts` does to values, done to types. Clients import nothing else of a declaration, so they load
// no schemas.

type Separated<Name, Mark extends string> = Name extends `${infer First}${infer Rest}`
  ? `${First extends Lowercase<First> ? First : `${Mark}${Lowercase<First>}`}${Separated<Rest, Mark>}`
  : Name;

type JsonName<Field, Route, Mark extends string = '_'> = Route extends {
  names: { [_ in Field & string]: infer Name extends string };
}
  ? Name
  : Separated<Field, Mark>;

type Body<T, Route> = T extends readonly (infer Item)[]
  ? readonly Body<Item, Route>[]
  : T extends object
    ? { [Field in keyof T as JsonName<Field, Route>]: Body<T[Field], Route> }
    : T;

/** A field that is `optional` is in every answer. One that is `omittable` stays optional. */
type Filled<T, All = Required<T>> = { [F in keyof All as undefined extends All[F] ? F : never]: All[F] } & {
  [F in keyof T as undefined extends All[F & keyof All] ? never : F]: T[F];
};

type Spelled<T, Route> = { [F in keyof T as JsonName<F, Route>]: Answer<Required<T>[F], Route> };

type Answer<T, Route> = T extends undefined
  ? null
  : T extends readonly (infer Item)[]
    ? readonly Answer<Item, Route>[]
    : T extends object
      ? Spelled<Filled<T>, Route>
      : T;

export type Shown<D, Route> = Route extends { answer: infer Schema extends TSchema }
  ? Static<Schema>
  : TypeIn<D, 'output'>;

/** The fields of the input that a route lists under `Place`. Those with a default are optional. */
type Part<D, Route, Place extends string, Input = TypeIn<D, 'input'>> = Route extends {
  [_ in Place]: readonly (infer Field extends keyof Input)[];
}
  ? Route extends { defaults: infer Defaults }
    ? Pick<Input, Exclude<Field, keyof Defaults>> & Partial<Pick<Input, Field & keyof Defaults>>
    : Pick<Input, Field>
  : never;

type Placeholders<Url> = Url extends `${string}:${string}/${infer Rest}`
  ? [string, ...Placeholders<Rest>]
  : Url extends `${string}${':' | '*'}${string}`
    ? [string]
    : [];

type Given<Place extends string, T> = [T] extends [never]
  ? unknown
  : Record<never, never> extends T
    ? { [_ in Place]?: T }
    : { [_ in Place]: T };

/** The request and the answer of each route that an operation declares, by method and URL. */
export type Routes = {
  [D in Declaration as D['route'] extends { method: infer M extends string; url: infer U extends string }
    ? `${M} ${U}`
    : never]: D['route'] extends infer Route extends { url: string }
    ? {
        /** `path`: the values for the placeholders of the URL, in their order. */
        request: Given<'path', Placeholders<Route['url']> extends [] ? never : Placeholders<Route['url']>> &
          Given<'query', QueryOf<Part<D, Route, 'query'>, Route>> &
          Given<'body', Body<Part<D, Route, 'body'>, Route>>;
        answer: Route extends { listedAs: infer Name extends string }
          ? { [_ in Name]: Answer<Shown<D, Route>, Route> }
          : Answer<Shown<D, Route>, Route>;
      }
    : never;
};

type QueryOf<T, Route> = T extends unknown ? { [Field in keyof T as JsonName<Field, Route, '-'>]: T[Field] } : never;

export type AnswerOf<Route extends keyof Routes> = Routes[Route]['answer'];

/** The answer of a route that `defineRoute` has made with this schema. */
export type JsonOf<Schema extends TSchema, Route = unknown> = Answer<Static<Schema>, Route>;
