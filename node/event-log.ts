import type { Logger } from 'pino';
import type { Report } from './core/interface/effect.ts';
import { levelOf } from './core/model/event-codes.ts';
import { kvChanged } from './core/state-machine/appliers/kv-apply.ts';

/** Logs an event. An event from before this start was logged then, or is old, so it gets the level `debug`. */
export function logReport(
  { kind, index, atMs, text, details, replaces, isHistory = false }: Report,
  log: Logger,
): void {
  // Changes of keys may come in thousands a second, and are read from the event stream. A report that replaces one of
  // this node was logged already.
  if (kind === kvChanged || replaces !== undefined) return;
  const at = { at_ms: atMs > 0 ? atMs : null, ...(isHistory && { history: true }) };
  log[isHistory ? 'debug' : levelOf(kind)]({ kind, index, ...at, ...details }, text);
}
