import { type Fields, isObject } from '../../../lib/json.ts';

/** The input of a request in tokens, before a provider has counted it. */
export interface InputEstimate {
  /** The likely number: for rate limits, and for the usage of a call whose provider reports none. */
  likely: number;
  /** A number that real prompts stay below: a budget reserves it. */
  high: number;
  /** The part of `high` that is audio, which has its own price. */
  audioHigh: number;
}

/** `length`: the characters of the request that encode the attachment, and are therefore no text. */
interface Attachment extends InputEstimate {
  length: number;
}

const charactersPerToken = 4;
/** Providers scale an image down, so its size in bytes says little. */
const imageTokens = { likely: 1_000, high: 4_000 };
/** `gpt-4o-mini` counts 2,833 tokens for an image, and 5,667 for each of its up to 8 tiles unless the detail is low. */
const miniImageTokensHigh = 48_169;
/** OpenAI counts 10 tokens for a second of audio, Gemini 32. */
const audioTokensPerS = { likely: 10, high: 32 };
/** MP3 at 128 and at 32 kbit/s. */
const compressedAudioBytesPerS = { likely: 16_000, high: 4_000 };
/** A page of a PDF costs its text and its image, some 2,000 tokens, and has 20 to 100 kB. */
const documentBytesPerToken = { likely: 40, high: 10 };

export const tokensIn = (characters: number): number => Math.ceil(characters / charactersPerToken);

const bytesIn = (base64: string): number => (base64.length * 3) / 4;

/** Words take a token for three characters or more. Digits, punctuation and other scripts take more. */
function highTokensIn(text: string): number {
  let thirds = 0;
  for (let index = 0; index < text.length; index++) {
    const code = text.charCodeAt(index);
    const isOfWord = code === 0x20 || ((code | 0x20) >= 0x61 && (code | 0x20) <= 0x7a);
    thirds += isOfWord ? 1 : code < 0x80 ? 2 : 3;
  }
  return thirds / 3;
}

function audioOf(base64: string): Attachment {
  const header = Buffer.from(base64.slice(0, 44), 'base64');
  const wavBytesPerS =
    header.length >= 32 && header.toString('latin1', 8, 16) === 'WAVEfmt ' && header.readUInt32LE(28);
  const tokens = (kind: 'likely' | 'high'): number =>
    (bytesIn(base64) / (wavBytesPerS || compressedAudioBytesPerS[kind])) * audioTokensPerS[kind];
  return { likely: tokens('likely'), high: tokens('high'), audioHigh: tokens('high'), length: base64.length };
}

/** `data`: base64 or a data URL. A file that the provider holds or fetches has none, and counts like an image. */
function fileOf(data: unknown): Attachment {
  const text = typeof data === 'string' ? data : '';
  const isPlain = /^data:(?:text\/|application\/json)/.test(text);
  const bytesPerToken = isPlain ? { likely: charactersPerToken, high: 2 } : documentBytesPerToken;
  const tokens = (kind: 'likely' | 'high'): number => Math.max(imageTokens[kind], bytesIn(text) / bytesPerToken[kind]);
  return { likely: tokens('likely'), high: tokens('high'), audioHigh: 0, length: text.length };
}

/** The content parts of chat completions and of the Responses API that are no text. */
function attachmentOf(part: Fields, model: unknown): Attachment | undefined {
  const { type, input_audio: audio, image_url: image, file } = part;
  if (type === 'input_audio' && isObject(audio) && typeof audio.data === 'string') return audioOf(audio.data);
  if (type === 'file' && isObject(file)) return fileOf(file.file_data);
  if (type === 'input_file') return fileOf(part.file_data);
  if (type === 'video_url' && isObject(part.video_url)) return fileOf(part.video_url.url);
  const isImage = ['image_url', 'input_image', 'computer_screenshot', 'image_generation_call'].includes(type as string);
  if (!isImage) return undefined;
  const data = isObject(image) ? image.url : (image ?? part.result);
  const isTiledMini = String(model).includes('gpt-4o-mini') && (isObject(image) ? image : part).detail !== 'low';
  const high = isTiledMini ? miniImageTokensHigh : imageTokens.high;
  return { likely: imageTokens.likely, high, audioHigh: 0, length: typeof data === 'string' ? data.length : 0 };
}

/** `fields` is the parsed body, and `bodyLength` the length of its JSON. */
export function estimateInput(fields: Fields, bodyLength: number): InputEstimate {
  const sum: Attachment = { likely: 0, high: 0, audioHigh: 0, length: 0 };
  const open: unknown[] = [fields];
  while (open.length > 0) {
    const value = open.pop();
    const attachment = isObject(value) ? attachmentOf(value, fields.model) : undefined;
    if (attachment !== undefined) {
      for (const field of ['likely', 'high', 'audioHigh', 'length'] as const) sum[field] += attachment[field];
    } else if (Array.isArray(value)) {
      for (const item of value) open.push(item);
    } else if (isObject(value)) {
      for (const [name, item] of Object.entries(value)) open.push(name, item);
    } else {
      // The 1 is the framing of a text, or a number that is a token itself.
      sum.high += 1 + (typeof value === 'string' ? highTokensIn(value) : 0);
    }
  }
  const likely = tokensIn(bodyLength - sum.length) + Math.ceil(sum.likely);
  return { likely, high: Math.max(likely, Math.ceil(sum.high)), audioHigh: Math.ceil(sum.audioHigh) };
}
