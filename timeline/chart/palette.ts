/// <reference lib="dom" />

/** Number of colours for agents. With more agents, some share a colour and are told apart by their names. */
export const agentColours = 8;

/** The colours of the style sheet for use on a canvas. */
export class Palette {
  /** An element without content. Only a property that takes a colour resolves `light-dark()`. */
  readonly #probe: HTMLElement;
  readonly #colours = new Map<string, string>();
  #ink = '';

  constructor(probe: HTMLElement) {
    this.#probe = probe;
  }

  /** The colour with this name in the style sheet, without the leading dashes. */
  of(name: string): string {
    let colour = this.#colours.get(name);
    if (colour === undefined) {
      this.#probe.style.backgroundColor = `var(--${name})`;
      colour = getComputedStyle(this.#probe).backgroundColor;
      this.#colours.set(name, colour);
    }
    return colour;
  }

  agent(index: number): string {
    return this.of(`agent-${((index % agentColours) + agentColours) % agentColours}`);
  }

  /** Forgets the colours if the page has switched between light and dark. Returns whether it has. */
  refresh(): boolean {
    const ink = getComputedStyle(this.#probe).color;
    if (ink === this.#ink) return false;
    this.#ink = ink;
    this.#colours.clear();
    return true;
  }
}
