import { crc32 } from 'node:zlib';
import { decodeConfiguration } from '../../consensus/configuration.ts';
import { type Entry, entryKinds } from '../../consensus/entry.ts';
import { type SessionLimits, Sessions } from '../../consensus/sessions.ts';
import { fromBytes, fromJson, toBytes, toJson } from '../../node/lib/text.ts';

/** Commands that clients put into the log. */
export type LogCommand =
  | { do: 'open'; client: string }
  | { do: 'nothing'; serial: number }
  | { do: 'put'; session: string; serial: number; lowest: number; text: string; attempt: number };

/** The effect of an entry at its index, which is the same on every node. */
export interface Done {
  kind: 'noop' | 'votersChanged' | 'opened' | 'command' | 'repeat' | 'expired';
  text: string;
  /** The index at which the command took effect, for `command` and `repeat`. */
  index: number;
  /** `hash`: of the log up to this entry. */
  details: { hash: number } & Record<string, unknown>;
}

interface Encoded {
  index: number;
  hash: number;
  sessions: ReturnType<Sessions<number>['encode']>;
  padding: string;
}

const parsedMax = 256;
const parsed = new Map<string, Readonly<LogCommand>>();

/** Parses a command. Recent ones are kept by their text, since every node of a world applies each. */
export function parseCommand(text: string): Readonly<LogCommand> {
  let command = parsed.get(text);
  if (command === undefined) {
    if (parsed.size >= parsedMax) parsed.clear();
    parsed.set(text, (command = JSON.parse(text) as LogCommand));
  }
  return command;
}

/** Padding that makes a snapshot span several chunks, whose number varies with the index. */
const paddingOf = (index: number): string => 'x'.repeat((index * 37) % 400);

/** The state machine for runs of consensus alone: a hash of all applied entries, and the clients' sessions. */
export class Machine {
  index = 0;
  hash = 0;
  readonly #sessions: Sessions<number>;

  constructor(limits: SessionLimits) {
    this.#sessions = new Sessions(limits);
  }

  apply(entry: Entry): Done {
    const { index, kind, data } = entry;
    this.index = index;
    const hash = hashBehind(this.hash, index, data);
    this.hash = hash;
    const text = fromBytes(data);
    if (kind === entryKinds.noop) return { kind: 'noop', text, index, details: { hash } };
    if (kind === entryKinds.configuration) {
      const { voters = [], learners = [] } = decodeConfiguration(data) ?? {};
      return { kind: 'votersChanged', text, index, details: { voters, learners, hash } };
    }
    const command = parseCommand(text);
    if (command.do === 'nothing') return { kind: 'noop', text, index, details: { hash } };
    if (command.do === 'open') {
      this.#sessions.open(String(index), index);
      return { kind: 'opened', text, index, details: { hash } };
    }
    const standing = this.#sessions.begin(command, index);
    const { attempt } = command;
    if (standing.kind === 'expired') return { kind: 'expired', text: command.text, index, details: { attempt, hash } };
    if (standing.kind === 'done') {
      const place = standing.result;
      return { kind: 'repeat', text: command.text, index: place, details: { attempt, place, hash } };
    }
    this.#sessions.end(command, index);
    return { kind: 'command', text: command.text, index, details: { attempt, hash } };
  }

  encode(): Uint8Array {
    const { index, hash } = this;
    const encoded: Encoded = { index, hash, sessions: this.#sessions.encode(), padding: paddingOf(index) };
    return toBytes(toJson(encoded));
  }

  /** Returns false, state unchanged, when the bytes are no encoded state. */
  load(bytes: Uint8Array): boolean {
    let encoded: Encoded;
    try {
      encoded = decode(bytes);
    } catch {
      return false;
    }
    const { index, hash, sessions } = encoded;
    this.index = index;
    this.hash = hash;
    this.#sessions.load(sessions);
    return true;
  }
}

const decode = (bytes: Uint8Array): Encoded => fromJson(fromBytes(bytes)) as Encoded;

/** The last index that a machine had applied when it was encoded. Throws on other data. */
export const indexOfState = (bytes: Uint8Array): number => decode(bytes).index;

/** The hash of a log after one more entry. */
export function hashBehind(hash: number, index: number, data: Uint8Array): number {
  return crc32(data, (hash ^ Math.imul(index, 0x9e3779b1)) >>> 0);
}
