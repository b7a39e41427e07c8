// An id that carries the time at which it was made: a UUID of version 8 (RFC 9562) with ms since 1970 in its first 48
// bits, a mark, and 60 random bits. The mark tells it from the UUIDs that callers choose, whose time means nothing.

const pattern = /^[0-9a-f]{8}-[0-9a-f]{4}-8c1a-b[0-9a-f]{3}-[0-9a-f]{12}$/;

export const timedIdLength = 36;

/** `uuid`: a random UUID, of which only random digits are taken. */
export function timedId(wallMs: number, uuid: string): string {
  const time = Math.max(0, Math.floor(wallMs)).toString(16).padStart(12, '0');
  return `${time.slice(0, 8)}-${time.slice(8)}-8c1a-b${uuid.slice(20)}`;
}

export const isTimedId = (id: string): boolean => id.length === timedIdLength && pattern.test(id);

/** The time in an id for which `isTimedId` holds, ms since 1970. */
export const timeOfId = (id: string): number => Number.parseInt(id.slice(0, 8) + id.slice(9, 13), 16);

/** The same id as one that a caller chose: no wall clock has a say in how long it is known. */
export const withoutTime = (id: string): string => id.replace('-8c1a-b', '-4c1a-b');

type Answer = { ok: true } | { ok: false; error: { code: string; details: Record<string, unknown> } };

/**
 * Whether a task whose timed id was made just now has to be sent again `withoutTime`. After the clocks ran ahead, an agent
 * has forgotten ids of times that are yet to come, and has to refuse all earlier ones. Only an id's maker knows that it is
 * new, and may replace it unless an earlier attempt may have run.
 */
export const refusesNewId = (answer: Answer): boolean =>
  !answer.ok && answer.error.code === 'idExpired' && answer.error.details['mayHaveHappened'] !== true;
