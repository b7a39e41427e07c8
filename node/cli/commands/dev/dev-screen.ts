import { colors } from '../../output/output.ts';
import { printable, printableLines } from '../../output/terminal-text.ts';

/** Prints lines and the pieces of streams, which arrive mixed. Users' text cannot control the terminal. */
export class DevScreen {
  readonly #out: { write(text: string): unknown };
  /** The stream whose line is not ended yet. */
  #open: string | undefined;

  constructor(out: { write(text: string): unknown }) {
    this.#out = out;
  }

  note(text: string): void {
    this.#line(colors.bold(printableLines(text)));
  }

  problem(text: string): void {
    this.#line(colors.red(printableLines(text)));
  }

  /** A line about an agent or a run. */
  of(subject: string, text: string): void {
    this.#line(`${colors.gray(printable(subject))}  ${printable(text)}`);
  }

  piece(subject: string, stream: string, text: string): void {
    const head = `${colors.gray(printable(subject))}  │ `;
    if (this.#open !== stream) this.#out.write(`${this.#open === undefined ? '' : '\n'}${head}`);
    this.#open = stream;
    this.#out.write(text.split('\n').map(printable).join(`\n${head}`));
  }

  #line(text: string): void {
    this.#out.write(`${this.#open === undefined ? '' : '\n'}${text}\n`);
    this.#open = undefined;
  }
}
