/// <reference lib="dom" />
import { barLabel } from './chart/bars.ts';
import { symbolOf } from './chart/symbols.ts';
import type { Picked } from './chart/view.ts';
import type { Settings } from './settings.ts';

const offsetPx = 14;
const textLengthMax = 160;

function linesFor(picked: Picked, { clock, wording }: Settings): [title: string, text: string] {
  const time = (atMs: number): string => (Number.isFinite(atMs) ? clock.time(atMs, 1) : 'now');
  if (picked.what === 'event') {
    const { atMs, kind, node, text } = picked.event;
    const short = text.length > textLengthMax ? `${text.slice(0, textLengthMax)}…` : text;
    return [`${time(atMs)} · ${node ?? wording.world.toLowerCase()} · ${symbolOf(kind).label}`, short];
  }
  if (picked.what === 'span') {
    const { fromMs, toMs, node } = picked.span;
    return [`${time(fromMs)} to ${time(toMs)} · ${node}`, barLabel(picked.span)];
  }
  const { atMs, binMs, from, to, sent, lost } = picked.flow;
  const loss = lost === 0 ? '' : `, ${lost.toLocaleString('en')} lost`;
  return [
    `${time(atMs)} to ${time(atMs + binMs)}`,
    `${from} → ${to}: ${sent.toLocaleString('en')} ${sent === 1 ? 'message' : 'messages'}${loss}`,
  ];
}

/** Shows information about the item under the mouse. The box stays beside the pointer and within the page. */
export function showTooltip(
  box: HTMLElement,
  picked: Picked | undefined,
  [clientX, clientY]: [number, number],
  settings: Settings,
): void {
  box.hidden = picked === undefined;
  if (picked === undefined) return;
  const [title, text] = linesFor(picked, settings);
  const first = box.firstElementChild;
  const second = box.lastElementChild;
  if (first !== null) first.textContent = title;
  if (second !== null) second.textContent = text;
  const { offsetWidth, offsetHeight } = box;
  const { clientWidth, clientHeight } = document.documentElement;
  const right = clientX + offsetPx;
  const below = clientY + offsetPx;
  const left = right + offsetWidth > clientWidth ? clientX - offsetPx - offsetWidth : right;
  const top = below + offsetHeight > clientHeight ? clientY - offsetPx - offsetHeight : below;
  box.style.left = `${Math.max(4, left)}px`;
  box.style.top = `${Math.max(4, top)}px`;
}
