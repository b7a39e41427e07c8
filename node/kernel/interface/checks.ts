import { type Fields, isWhole } from '../../lib/json.ts';
import { limits } from '../model/settings.ts';

// Checks for what no schema covers. They load no TypeBox, so every bundle may use them.

/** Returns the name of the first wrong field, perhaps with what it has to be, or undefined. */
export type Check = (fields: Fields) => string | undefined;

/** Length of the names of agents, types and topics, and of the ids of tasks. */
export const idLengthMax = 128;
export const idPattern = new RegExp(`^[A-Za-z0-9][A-Za-z0-9._:-]{0,${idLengthMax - 1}}$`);
/** Task ids. Ids with `~` are reserved for tasks that agents create: users cannot choose them. */
export const taskPattern = /^(?:[A-Za-z0-9][A-Za-z0-9._:-]{0,127}|~[A-Za-z0-9._:-]{1,255})$/;
export const isId = (value: unknown): boolean => typeof value === 'string' && idPattern.test(value);
export const isText = (value: unknown, lengthMax: number): boolean =>
  typeof value === 'string' && value.length <= lengthMax;
/** Whether a value is the time limit of a request, ms. */
export const isTtl = (value: unknown): value is number => isWhole(value, 1, limits.taskTtlMsMax);

export const isIndex = (value: unknown): boolean => Number.isSafeInteger(value) && Number(value) >= 0;

/** Checks an operation that names an agent, and nothing else that can be wrong. */
export const checkAgent: Check = (f) => (isId(f.agent) ? undefined : 'agent');
