import type { Logger } from 'pino';
import type { Report } from '../kernel/interface/effect.ts';
import { modules } from '../modules.ts';

/** Logs an event. An event from before this start was logged then, or is old, so it gets the level `debug`. */
export function logReport(
  { kind, index, atMs, text, details, replaces, isHistory = false }: Report,
  log: Logger,
): void {
  // Frequent events are read from the event stream. A report that replaces one of this node was logged already.
  if (modules.isFrequentEvent(kind) || replaces !== undefined) return;
  const at = { at_ms: atMs > 0 ? atMs : null, ...(isHistory && { history: true }) };
  log[isHistory ? 'debug' : modules.levelOf(kind)]({ kind, index, ...at, ...details }, text);
}
