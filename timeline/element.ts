/// <reference lib="dom" />

/** Attributes of a new element; `false` and `undefined` leave one out. */
export type Attributes = Record<string, string | number | boolean | undefined>;

const svgNamespace = 'http://www.w3.org/2000/svg';

/** Creates an element. Text children become text nodes, never markup, since users choose many of the texts. */
export function element<K extends keyof HTMLElementTagNameMap>(
  tag: K,
  attributes: Attributes = {},
  ...children: (Node | string)[]
): HTMLElementTagNameMap[K] {
  const made = document.createElement(tag);
  assign(made, attributes);
  made.append(...children);
  return made;
}

/**
 * Creates a small icon from the data of one path in a box of 16 units. The icon is only decoration: the text beside
 * it has the same meaning.
 */
export function icon(path: string, className: string): SVGSVGElement {
  const svg = document.createElementNS(svgNamespace, 'svg');
  assign(svg, { viewBox: '-8 -8 16 16', class: `icon ${className}`, 'aria-hidden': 'true' });
  const shape = document.createElementNS(svgNamespace, 'path');
  shape.setAttribute('d', path);
  svg.append(shape);
  return svg;
}

function assign(target: Element, attributes: Attributes): void {
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== undefined && value !== false) target.setAttribute(name, value === true ? '' : String(value));
  }
}

/** The element with this id in the fixed markup of a page or of a timeline. */
export function byId(id: string, root: Document | ShadowRoot = document): HTMLElement {
  const found = root.getElementById(id);
  if (found === null) throw new Error(`the page has no element #${id}`);
  return found;
}

/** The element with this id, checked to be of the given type. */
export function byIdAs<T extends HTMLElement>(
  id: string,
  type: new () => T,
  root: Document | ShadowRoot = document,
): T {
  const found = byId(id, root);
  if (!(found instanceof type)) throw new Error(`#${id} is no ${type.name}`);
  return found;
}
