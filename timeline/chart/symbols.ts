import type { EventKind } from '../model/history.ts';

/** Appearance and name of the events of one kind. */
export interface EventSymbol {
  label: string;
  /** Outline as SVG path data, in a box of 16 units around the origin. */
  path: string;
  /** Name of the colour in the style sheet, without the leading dashes. */
  colour: string;
  /** Marks of a higher layer are drawn above those of a lower one, and are easier to select. */
  layer: 0 | 1 | 2;
}

/**
 * The symbols in the order in which the page lists them. Each kind has its own shape, so that colour is never the only
 * difference.
 */
export const symbols: { readonly [K in EventKind]: EventSymbol } = {
  violation: {
    label: 'violation',
    path: 'M-6.5-4.4-4.4-6.5 0-2.1 4.4-6.5 6.5-4.4 2.1 0 6.5 4.4 4.4 6.5 0 2.1-4.4 6.5-6.5 4.4-2.1 0Z',
    colour: 'violation',
    layer: 2,
  },
  error: {
    label: 'error',
    path: 'M-2.7-6.5H2.7L6.5-2.7V2.7L2.7 6.5H-2.7L-6.5 2.7V-2.7Z',
    colour: 'violation',
    layer: 2,
  },
  fault: {
    label: 'fault',
    path: 'M-6-4.5H6L0 6Z',
    colour: 'fault',
    layer: 2,
  },
  mend: {
    label: 'mend',
    path: 'M-6 4.5H6L0-6Z',
    colour: 'mend',
    layer: 2,
  },
  move: {
    label: 'move',
    path: 'M-6-6 6.5 0-6 6-3 0Z',
    colour: 'acknowledged',
    layer: 2,
  },
  report: {
    label: 'report',
    path: 'M-4.5 0A4.5 4.5 0 1 1 4.5 0 4.5 4.5 0 1 1-4.5 0Z',
    colour: 'report',
    layer: 1,
  },
  request: {
    label: 'request',
    path: 'M0-6 6 0 0 6-6 0Z',
    colour: 'request',
    layer: 1,
  },
  acknowledged: {
    label: 'acknowledged',
    path: 'M-1.9-5.5H1.9V5.5H-1.9Z',
    colour: 'acknowledged',
    layer: 0,
  },
  phase: {
    label: 'phase',
    path: 'M-5-6.5V6.5H-3.2V1H5.5L3-2.8 5.5-6.5Z',
    colour: 'phase',
    layer: 2,
  },
};

export const kinds = Object.keys(symbols) as EventKind[];

/** The symbol for a kind of event. Unknown kinds are shown as reports. */
export const symbolOf = (kind: EventKind): EventSymbol => symbols[kind] ?? symbols.report;
