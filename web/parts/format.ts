const grouped = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });

export const numberText = (value: number): string => grouped.format(value);

/** A count with its noun: "1 agent", "1,200 agents". */
export const countText = (count: number, noun: string, plural = `${noun}s`): string =>
  `${numberText(count)} ${count === 1 ? noun : plural}`;

/** How many of a list count: "2 of 3". */
export const shareText = <T>(all: readonly T[], counts: (item: T) => boolean): string =>
  `${numberText(all.filter(counts).length)} of ${numberText(all.length)}`;

export function bytesText(bytes: number): string {
  const power = Math.min(3, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const value = bytes / 1024 ** power;
  return `${value.toFixed(power > 0 && value < 10 ? 1 : 0)} ${['B', 'KiB', 'MiB', 'GiB'][power]}`;
}

export function durationText(ms: number): string {
  if (ms < 1_000) return `${Math.max(0, Math.round(ms))} ms`;
  if (ms < 120_000) return `${(ms / 1_000).toFixed(ms < 10_000 ? 1 : 0)} s`;
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`;
  return ms < 172_800_000 ? `${Math.round(ms / 3_600_000)} h` : `${Math.round(ms / 86_400_000)} days`;
}

/** A moment in the browser's time zone, with the date unless it is today. */
export function timeText(atMs: number): string {
  const at = new Date(atMs);
  const time = at.toTimeString().slice(0, 8);
  return at.toDateString() === new Date().toDateString() ? time : `${at.toDateString().slice(4, 10)} ${time}`;
}

/** The first few names, and how many follow. */
export function namesText(names: readonly string[], shownMax = 3): string {
  const more = names.length - shownMax;
  return names.slice(0, shownMax).join(', ') + (more > 0 ? ` and ${numberText(more)} more` : '');
}

/** Makes a sentence of one of the node's texts. A name at its beginning keeps its case. */
export const sentence = (text: string): string =>
  text.replace(
    /^(it|its|no|most|the|an?|was|deployed)\b(?!-)/,
    (word) => word.charAt(0).toUpperCase() + word.slice(1),
  ) + (/[.!?]$/.test(text) ? '' : '.');

const esc = '\u001b';
/** A colour or a cursor move, a title or a link, another escape sequence, or a control character alone. */
const terminalCodes = new RegExp(
  String.raw`${esc}(?:\[[0-?]*[ -/]*[@-~]|\]\P{Cc}*|[ -/]*[0-~])|(?![\t\n])\p{Cc}`,
  'gu',
);

/** Printed text without what it tells a terminal. */
export const plainText = (text: string): string => text.replaceAll(terminalCodes, '');
