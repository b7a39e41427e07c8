/** A limit that users can meet: what is limited, the value from the code, and what happens past it. All are Markdown. */
export type Limit = readonly [what: string, value: string, past: string];

/** Limits under their headings. */
export type Subjects = Readonly<Record<string, readonly Limit[]>>;

export const count = (value: number): string => value.toLocaleString('en-US');

/** The largest unit of which the value is a whole number. The last unit has the size 1. */
function inUnits(value: number, units: readonly (readonly [size: number, one: string, more?: string])[]): string {
  const [size = 1, one = '', more = one] = units.find(([each]) => value % each === 0) ?? [];
  return `${count(value / size)} ${value === size ? one : more}`;
}

export const bytes = (value: number): string =>
  inUnits(value, [
    [1024 ** 3, 'GiB'],
    [1024 ** 2, 'MiB'],
    [1024, 'KiB'],
    [1, 'bytes'],
  ]);

/** For the limits on memory and files, which options and messages state in MB. */
export const mb = (value: number): string => `${count(value)} MB`;

export const time = (ms: number): string =>
  inUnits(ms, [
    [86_400_000, 'day', 'days'],
    [3_600_000, 'hour', 'hours'],
    [60_000, 'minute', 'minutes'],
    [1_000, 's'],
    [1, 'ms'],
  ]);

export const refused = 'The request is refused.';
export const backlogFull = '429 `backlogFull`.';
