import { inboxSource, inboxType } from '../features/hub/protocol.ts';

const isPlain = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;

/**
 * Replaces the bundle that earlier releases stored as the code of inboxes by the mark of the node's own code, in a
 * command that creates or restores agents, or in the record of a type.
 */
export function withInboxCode<T>(value: T): T {
  if (Array.isArray(value)) return value.map(withInboxCode) as T;
  if (!isPlain(value)) return value;
  const isCode = (value['agentType'] ?? value['type']) === inboxType && typeof value['source'] === 'string';
  if (isCode) return { ...value, source: inboxSource };
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, withInboxCode(part)])) as T;
}
