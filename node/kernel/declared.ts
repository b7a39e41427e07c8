/**
 * The types that the listed modules add to the kernel's unions of operations, commands, errors and events.
 *
 * `node/modules.ts` merges the type of its list into `Listed`. So the compiler knows `{ type: 'kvPut' }` everywhere,
 * while no file of the kernel imports a feature.
 */

// biome-ignore lint/suspicious/noEmptyInterface: a type alias cannot be merged into.
export interface Listed {}

/**
 * A feature merges the effects that its host carries out, and the events that its host feeds, into these, under its name.
 * Such an effect waits for pending writes unless it is `urgent`.
 */
// biome-ignore lint/suspicious/noEmptyInterface: as above.
export interface ModuleEffects {}
// biome-ignore lint/suspicious/noEmptyInterface: as above.
export interface ModuleEvents {}

type Modules = Listed extends { modules: readonly (infer M)[] } ? M : never;

/** The union of the field `K` over the modules that have it. */
type Field<K extends string, M = Modules> = M extends { [_ in K]: infer T } ? T : never;
type KeysOf<T> = T extends unknown ? keyof T & string : never;
type EntriesOf<T> = T extends unknown ? { [K in keyof T & string]: { type: K } & T[K] }[keyof T & string] : never;

/** Carries types that have no value at run time. */
export interface Typed<T> {
  readonly '~types'?: T;
}
export type TypeIn<T, K extends string> = T extends Typed<{ [_ in K]: infer V }> ? V : never;

/** Each operation's declaration, with its name as `type`. */
export type Declaration = EntriesOf<Field<'operations'>>;

export type ModuleOperation<D = Declaration> = D extends { type: infer T } ? { type: T } & TypeIn<D, 'input'> : never;
export type ModuleResults = { [D in Declaration as D['type']]: TypeIn<D, 'output'> };
export type ModuleCommand = TypeIn<Modules, 'command'>;
export type ModuleMessageType = Extract<Field<'messages'>, readonly string[]>[number];
export type ModuleErrorCode = KeysOf<Field<'errors'>>;
export type ModuleEventCode = KeysOf<Field<'events'>>;
export type ModuleQuota = KeysOf<Field<'quotas'>>;
