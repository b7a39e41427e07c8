import type { Static } from 'typebox';
import type { Report } from '../../kernel/interface/effect.ts';
import { modules } from '../../modules.ts';
import type { EventAnswer } from './answers.ts';

/** Converts a report to JSON. `at_ms` is `null` in logs of earlier versions, which did not store the time. */
export function reportJson({ index, atMs, kind, text, details }: Report): Static<typeof EventAnswer> {
  return {
    index,
    at_ms: atMs > 0 ? atMs : null,
    level: modules.levelOf(kind),
    kind,
    text,
    details: snakeKeys(details),
  };
}

/** Converts the top-level keys of an object to snake_case. Nested keys stay. */
export function snakeKeys(details: Record<string, unknown>): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(details).map(([key, value]) => [key.replaceAll(/[A-Z]/g, (c) => `_${c.toLowerCase()}`), value]),
  );
}
