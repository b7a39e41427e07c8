import type { ErrorBody } from '../../../kernel/model/errors.ts';

const controls = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;

/** A JSON value from a site without control characters. Its texts appear in many views and events of home. */
export const withoutControls = <T>(value: T): T =>
  JSON.parse(JSON.stringify(value), (_name, part) =>
    typeof part === 'string' ? part.replaceAll(controls, ' ') : part,
  );

/** What home keeps of a site's error. Details are read as texts, and that conversion throws for some objects. */
export function errorOfSite({ code, message, details }: ErrorBody): ErrorBody {
  const flat = Object.entries(details).filter(([, value]) => typeof value !== 'object' || value === null);
  const error = { code, message, details: Object.fromEntries(flat) };
  // These quote the agent, whose text may have several lines, as at home.
  return code === 'taskFailed' || code === 'taskSetAside' ? error : withoutControls(error);
}
