import { type FileHandle, open } from 'node:fs/promises';
import { join } from 'node:path';
import { type Mark, MarkSlots, markBytes } from '../../store/mark.ts';

const fileName = 'mark';

/**
 * The high-water mark of a store: a small file beside LevelDB's files, which periodically records the last batch known
 * to be durable. LevelDB's log alone cannot tell a torn last write from the loss of acknowledged batches; a store that
 * ends before its mark has lost some.
 */
export class MarkFile {
  readonly #path: string;
  #file: FileHandle | undefined;
  #slots = new MarkSlots();

  private constructor(path: string) {
    this.#path = path;
  }

  /** Opens and reads the mark of a directory. Changes nothing. */
  static async open(directory: string): Promise<MarkFile> {
    const marks = new MarkFile(join(directory, fileName));
    try {
      marks.#file = await open(marks.#path, 'r+');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
      return marks;
    }
    await marks.#read(marks.#file);
    return marks;
  }

  /** The latest mark; undefined if there is none or it is unreadable. */
  get latest(): Mark | undefined {
    return this.#slots.latest;
  }

  async #read(file: FileHandle): Promise<void> {
    const bytes = Buffer.alloc(markBytes);
    await file.read(bytes, 0, bytes.length, 0);
    this.#slots = new MarkSlots(bytes);
  }

  /** Writes and syncs a mark. Its batch must be durable in the store already. Calls must not overlap. */
  async write(mark: Mark): Promise<void> {
    if (mark.sequence === this.latest?.sequence) return;
    this.#file ??= await open(this.#path, 'w+', 0o600);
    const { bytes, at } = this.#slots.encode(mark);
    await this.#file.write(bytes, 0, bytes.length, at);
    await this.#file.datasync();
    this.#slots.wrote(mark);
  }

  async close(): Promise<void> {
    await this.#file?.close();
  }
}
