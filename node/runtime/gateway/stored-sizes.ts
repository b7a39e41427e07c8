import { type Fields, isObject, objectsIn } from '../../core/primitives/plain-json.ts';
import { countIn, type ModelRequest } from './model-request.ts';

/** An upper bound in tokens for all the references that share this object. */
interface Size {
  tokens: number;
}

const referencesMax = 100_000;
const referenceLengthMax = 512;

/** The sizes of what providers have stored, as far as their latest answers have shown them to this node. */
export class StoredSizes {
  readonly #sizes = new Map<string, Size>();

  /** The most tokens that the provider adds to the request. Undefined if a part is unknown. */
  tokensOf({ unseen }: ModelRequest): number | undefined {
    const sizes = new Set(unseen.references.map((reference) => this.#sizes.get(reference)));
    if (unseen.hasConversation || sizes.has(undefined)) return undefined;
    return sizes.values().reduce((sum, size) => sum + (size?.tokens ?? 0), 0);
  }

  /** `answer`: a finished completion or response. */
  learn({ path, unseen }: ModelRequest, { id, usage, output: items }: Fields): void {
    const told = isObject(usage) ? usage : {};
    const input = countIn(told.input_tokens ?? told.prompt_tokens);
    const output = countIn(told.output_tokens) ?? 0;
    if (!input) return;
    const unknown = unseen.references.filter((reference) => !this.#sizes.has(reference));
    this.#add(unknown, { tokens: input });
    if (path !== '/responses') return;
    this.#add([id], { tokens: input + output });
    // The results of the provider's tools count as input.
    const itemIds = objectsIn(items).map((item) => item.id);
    this.#add(itemIds, { tokens: output + (unseen.hostedTool === undefined ? 0 : input) });
  }

  #add(references: unknown[], size: Size): void {
    for (const reference of references) {
      if (typeof reference === 'string' && reference.length <= referenceLengthMax) this.#sizes.set(reference, size);
    }
    for (const oldest of this.#sizes.keys()) {
      if (this.#sizes.size <= referencesMax) return;
      this.#sizes.delete(oldest);
    }
  }
}
