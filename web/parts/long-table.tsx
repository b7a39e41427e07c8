import './long-table.css';
import type { ComponentChildren, RefObject } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { goTo } from '../client/address.ts';

export interface Column<T> {
  title: string;
  /** Without a width, the column shares the rest with others. */
  widthPx?: number;
  /** The widths of the table at which it has the column. */
  fromPx?: number;
  belowPx?: number;
  isNumber?: boolean;
  cell(row: T): ComponentChildren;
}

interface LongTableProps<T> {
  label: string;
  /** The first one is the row's link. */
  columns: readonly Column<T>[];
  /** A string is the heading of the rows after it. */
  rows: readonly (T | string)[];
  linkOf(row: T): string;
  isPicked?(row: T): boolean;
}

/** Every row has this height, so that the position of a row follows from its number. */
const rowPx = 32;
/** Rows drawn beyond both edges, so that scrolling shows no gap. */
const spare = 8;

function useViewport(box: RefObject<HTMLElement | null>) {
  const [viewport, setViewport] = useState({ first: 0, count: 0, widthPx: 0 });
  const measure = (): void => {
    const { scrollTop = 0, clientWidth: widthPx = 0 } = box.current ?? {};
    // The window's height bounds the box, whose own height depends on the rows.
    const next = { first: Math.floor(scrollTop / rowPx), count: Math.ceil(innerHeight / rowPx), widthPx };
    setViewport((last) => (JSON.stringify(last) === JSON.stringify(next) ? last : next));
  };
  useLayoutEffect(() => {
    const observer = new ResizeObserver(measure);
    if (box.current) observer.observe(box.current);
    measure();
    return () => observer.disconnect();
  }, []);
  return { ...viewport, measure };
}

/** The row to which a key moves the focus, past headings; undefined if it stays. */
function rowAfterKey(key: string, from: number, rows: readonly unknown[], page: number): number | undefined {
  const steps = { ArrowDown: 1, ArrowUp: -1, PageDown: page, PageUp: -page, End: rows.length, Home: -rows.length };
  const step = steps[key as keyof typeof steps];
  if (step === undefined) return undefined;
  const to = Math.max(0, Math.min(rows.length - 1, from + step));
  if (typeof rows[to] !== 'string') return to;
  return step < 0 && to > 0 ? to - 1 : to + 1;
}

/** A table that draws only the rows in view. It is one stop of the tab key; arrow keys move within it. */
export function LongTable<T>({ label, columns, rows, linkOf, isPicked }: LongTableProps<T>) {
  const box = useRef<HTMLDivElement>(null);
  const { first, count, widthPx, measure } = useViewport(box);
  const [focused, setFocused] = useState(0);
  const isMoved = useRef(false);
  const shown = columns.filter(({ fromPx = 0, belowPx = Infinity }) => widthPx >= fromPx && widthPx < belowPx);
  const from = Math.max(0, Math.min(first, rows.length - count) - spare);
  const drawn = rows.slice(from, first + count + spare);
  const isStop = (at: number): boolean => at >= from && typeof drawn[at - from] === 'object';
  const stop = [focused, first, first + 1, from, from + 1].find(isStop);
  useLayoutEffect(() => {
    if (isMoved.current) box.current?.querySelector<HTMLElement>('a[tabindex="0"]')?.focus();
    isMoved.current = false;
  });
  const onKeyDown = (event: KeyboardEvent): void => {
    const element = box.current as HTMLElement;
    const page = Math.floor(element.clientHeight / rowPx) - 1;
    const to = rowAfterKey(event.key, focused, rows, page);
    if (to === undefined) return;
    event.preventDefault();
    element.scrollTop = Math.min(to * rowPx, Math.max(element.scrollTop, (to + 2) * rowPx - element.clientHeight));
    isMoved.current = true;
    setFocused(to);
    measure();
  };
  return (
    <div class="long-table" ref={box} onScroll={measure} onKeyDown={onKeyDown}>
      <table aria-label={label} aria-rowcount={rows.length + 1}>
        <Head columns={shown} />
        <tbody>
          <Gap rows={from} />
          {drawn.map((row, offset) => {
            const at = from + offset;
            if (typeof row === 'string') return <Heading key={row} at={at} text={row} span={shown.length} />;
            const link = linkOf(row);
            const state = { isStop: at === stop, isPicked: isPicked?.(row) === true };
            return <Row key={link} at={at} row={row} link={link} columns={shown} onFocus={setFocused} {...state} />;
          })}
          <Gap rows={rows.length - from - drawn.length} />
        </tbody>
      </table>
    </div>
  );
}

const Gap = ({ rows }: { rows: number }) => <tr aria-hidden="true" style={{ height: `${rows * rowPx}px` }} />;

function Head<T>({ columns }: { columns: readonly Column<T>[] }) {
  return (
    <thead>
      <tr aria-rowindex={1}>
        {columns.map(({ title, widthPx, isNumber }) => (
          <th key={title} scope="col" class={isNumber ? 'number' : ''} style={{ width: widthPx ? `${widthPx}px` : '' }}>
            {title}
          </th>
        ))}
      </tr>
    </thead>
  );
}

const Heading = ({ at, text, span }: { at: number; text: string; span: number }) => (
  <tr aria-rowindex={at + 2} class="heading">
    <td colSpan={span}>{text}</td>
  </tr>
);

interface RowProps<T> {
  at: number;
  row: T;
  link: string;
  columns: readonly Column<T>[];
  isStop: boolean;
  isPicked: boolean;
  onFocus(at: number): void;
}

function Row<T>({ at, row, link, columns: [name, ...others], isStop, isPicked, onFocus }: RowProps<T>) {
  const onClick = ({ target }: MouseEvent): void => {
    onFocus(at);
    if ((target as Element).closest('a') === null && getSelection()?.isCollapsed !== false) goTo(link);
  };
  return (
    <tr aria-rowindex={at + 2} class={isPicked ? 'linked picked' : 'linked'} onClick={onClick}>
      <td>
        <a href={link} tabIndex={isStop ? 0 : -1} aria-current={isPicked} onFocus={() => onFocus(at)}>
          {name?.cell(row)}
        </a>
      </td>
      {others.map(({ title, cell, isNumber }) => (
        <td key={title} class={isNumber ? 'number' : ''}>
          {cell(row)}
        </td>
      ))}
    </tr>
  );
}
