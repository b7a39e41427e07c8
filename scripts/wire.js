// Generates node/kernel/wire/messages.ts from messages.proto if that is newer. Supports only the part of the protocol
// buffers language that the file uses: messages of numbers, text, bytes and other messages, repeated fields, and
// `oneof`.
import { readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const self = fileURLToPath(import.meta.url);
const wire = join(dirname(dirname(self)), 'node', 'kernel', 'wire');
const proto = join(wire, 'messages.proto');
const generated = join(wire, 'messages.ts');

/** The types of values: TypeScript type, default, writer, reader, and wire type. */
const kinds = {
  uint32: { type: 'number', absent: '0', write: 'writeVarintField', read: 'r.readVarint()', wireType: 0 },
  uint64: { type: 'number', absent: '0', write: 'writeVarintField', read: 'r.readVarint()', wireType: 0 },
  bool: { type: 'boolean', absent: 'false', write: 'writeBooleanField', read: 'r.readBoolean()', wireType: 0 },
  double: { type: 'number', absent: '0', write: 'writeDoubleField', read: 'readDouble(r)', wireType: 1 },
  string: { type: 'string', absent: "''", write: 'writeStringField', read: 'readText(r)', wireType: 2 },
  bytes: { type: 'Uint8Array', absent: 'nothing', write: 'writeBytesField', read: 'readBytes(r)', wireType: 2 },
};

/** All messages of a file with their fields in order; for a `oneof` its name and messages. Throws at unknown syntax. */
export function parse(text) {
  const messages = [...text.replaceAll(/\/\/.*/g, '').matchAll(/\bmessage (\w+) \{((?:[^{}]|\{[^{}]*\})*)\}/g)];
  const names = new Set(messages.map(([, name]) => name));
  const fieldsOf = (body) => body.split(';').flatMap((line) => parseField(line, names));
  return messages.map(([, name, body]) => {
    const [whole, choice, choices = ''] = /\boneof (\w+) \{([^}]*)\}/.exec(body) ?? [];
    const fields = fieldsOf(whole === undefined ? body : body.replace(whole, ''));
    return { name, fields, ...(choice !== undefined && { choice: { name: choice, fields: fieldsOf(choices) } }) };
  });
}

function parseField(line, names) {
  if (line.trim() === '') return [];
  const [, label, type, name, number, options = ''] =
    /^\s*(?:(optional|repeated) )?(\w+) (\w+) = (\d+)(?: \[(.*)\])?\s*$/.exec(line) ?? [];
  if (type === undefined || !(type in kinds || names.has(type))) throw new Error(`messages.proto: what is "${line}"?`);
  const limit = /\(protons\.options\)\.limit = (\d+)/.exec(options)?.[1];
  if (label === 'repeated' && limit === undefined) throw new Error(`messages.proto: "${line}" needs a limit`);
  const isMessage = names.has(type);
  return {
    name: name.replaceAll(/_(\w)/g, (_, letter) => letter.toUpperCase()),
    type,
    number: Number(number),
    wireType: isMessage ? 2 : kinds[type].wireType,
    isMessage,
    isRepeated: label === 'repeated',
    isOptional: label === 'optional' || (isMessage && label !== 'repeated'),
    isView: /\bctype = STRING_PIECE\b/.test(options),
    limit,
  };
}

const typeOf = ({ type, isMessage, isRepeated }) => `${isMessage ? type : kinds[type].type}${isRepeated ? '[]' : ''}`;

function writing({ name, type, number, isMessage, isRepeated, isOptional }) {
  const write = (value) =>
    isMessage ? `w.writeMessage(${number}, write${type}, ${value});` : `w.${kinds[type].write}(${number}, ${value});`;
  if (isRepeated) return `  if (m.${name} !== undefined) for (const each of m.${name}) ${write('each')}`;
  const isThere = `m.${name} !== undefined`;
  if (isOptional) return `  if (${isThere}) ${write(`m.${name}`)}`;
  const isNothing = type === 'bytes' ? `m.${name}.length === 0` : `m.${name} === ${kinds[type].absent}`;
  return `  if (${isThere} && !(${isNothing})) ${write(`m.${name}`)}`;
}

function reading({ name, type, number, wireType, isMessage, isRepeated, isView, limit }) {
  const value = isMessage ? `read${type}(r, r.readVarint() + r.pos)` : isView ? 'viewBytes(r)' : kinds[type].read;
  const take = isRepeated ? `add(m.${name}, ${value}, ${limit});` : `m.${name} = ${value};`;
  return `      case ${number}: if (r.type === ${wireType}) ${take} break;`;
}

/** One message of a `oneof`: its type and writer. */
const choiceCode = (name, { fields }) => `
export type ${name}Choice =
${fields.map((field) => `  | { type: '${field.name}'; body: ${field.type} }`).join('\n')};

function write${name}Choice({ type, body }: ${name}Choice, w: PbfWriter): void {
  switch (type) {
${fields.map((field) => `    case '${field.name}': return w.writeMessage(${field.number}, write${field.type}, body);`).join('\n')}
  }
}
`;

/** A table of the readers of a `oneof`, by field number. A function with a case for each would be too large for V8 to optimize well. */
const readersCode = (name, { fields }) => `
const ${readersOf(name)} = new Map<number, { type: ${name}Choice['type']; read: (r: PbfReader, end: number) => unknown }>([
${fields.map((field) => `  [${field.number}, { type: '${field.name}', read: read${field.type} }],`).join('\n')}
]);
`;

const readersOf = (name) => `${name[0].toLowerCase()}${name.slice(1)}Readers`;

const readingChoice = (name, choice) => `      default: {
        const choice = ${readersOf(name)}.get(field);
        if (choice === undefined || r.type !== 2) break;
        expectOnly(m.${choice.name});
        m.${choice.name} = { type: choice.type, body: choice.read(r, r.readVarint() + r.pos) } as ${name}Choice;
      }`;

function codeOf({ name, fields, choice }) {
  const absent = fields.filter(({ isOptional }) => !isOptional);
  const typed = fields.map((field) => `  ${field.name}${field.isOptional ? '?' : ''}: ${typeOf(field)};`);
  const written = fields.map(writing);
  const read = fields.map(reading);
  if (choice !== undefined) {
    typed.push(`  ${choice.name}?: ${name}Choice;`);
    written.push(`  if (m.${choice.name} !== undefined) write${name}Choice(m.${choice.name}, w);`);
    read.push(readingChoice(name, choice));
  }
  return `${choice === undefined ? '' : choiceCode(name, choice) + readersCode(name, choice)}
export interface ${name} {
${typed.join('\n')}
}

function write${name}(m: Partial<${name}>, w: PbfWriter): void {
${written.join('\n')}
}

function read${name}(r: PbfReader, end: number): ${name} {
  const m: ${name} = { ${absent.map((field) => `${field.name}: ${field.isRepeated ? '[]' : kinds[field.type].absent}`).join(', ')} };
  for (let field = r.nextField(end); field !== 0; field = r.nextField(end)) {
    // A field with another wire type is skipped like an unknown field.
    switch (field) {
${read.join('\n')}
    }
  }
  return m;
}

export const ${name} = codec(write${name}, read${name});
`;
}

const head = `// Generated from messages.proto: do not edit.
import { PbfReader, PbfWriter } from 'pbf';
import { briefBytes, briefBytesMax, readText } from './pools.ts';

const nothing = new Uint8Array(0);
const newWriter = (): PbfWriter => new PbfWriter(new Uint8Array(64 * 1024));
/** All messages are written here and copied out: a new buffer would have to grow several times for a large message. */
let writer = newWriter();
const writerBytesMax = 1024 * 1024;
/**
 * Reads every message, one after the other: a new reader would make a DataView, for which V8 gives a small array a
 * buffer of its own.
 */
const reader = new PbfReader(nothing);
const double = new DataView(new ArrayBuffer(8));
/** Up to this length, a loop copies faster than a view of the bytes is made. */
const loopBytesMax = 64;

function codec<T>(write: (m: Partial<T>, w: PbfWriter) => void, read: (r: PbfReader, end: number) => T) {
  return {
    encode(m: Partial<T>): Uint8Array {
      const w = writer;
      w.pos = 0;
      write(m, w);
      if (w.length > writerBytesMax) writer = newWriter();
      const bytes = briefBytes(w.pos);
      const { buf, pos } = w;
      if (pos > loopBytesMax) bytes.set(buf.subarray(0, pos));
      else for (let i = 0; i < pos; i++) bytes[i] = buf[i] as number;
      return bytes;
    },
    /** Throws a RangeError for bytes that are no such message. */
    decode(bytes: Uint8Array): T {
      const r = reader;
      r.buf = bytes;
      r.pos = 0;
      const m = read(r, bytes.length);
      r.buf = nothing;
      if (r.pos !== bytes.length) throw new RangeError('a part is longer than the message');
      return m;
    },
  };
}

/** Reads a double without \`r.dataView\`, which is not that of the message. */
function readDouble(r: PbfReader): number {
  if (r.pos + 8 > r.buf.length) throw new RangeError('a number is longer than the message');
  for (let i = 0; i < 8; i++) double.setUint8(i, r.buf[r.pos + i] as number);
  r.pos += 8;
  return double.getFloat64(0, true);
}

/** Copies a value that is small or less than half of its message, so that it does not retain the message's buffer. */
function readBytes(r: PbfReader): Uint8Array {
  const length = r.readVarint();
  const from = r.pos;
  r.pos += length;
  if (length === 0) return nothing;
  if (length <= loopBytesMax && r.pos <= r.buf.length) {
    const few = new Uint8Array(length);
    for (let i = 0; i < length; i++) few[i] = r.buf[from + i] as number;
    return few;
  }
  const bytes = r.buf.subarray(from, r.pos);
  return length > briefBytesMax && length * 2 > r.buf.length ? bytes : new Uint8Array(bytes);
}

/** Returns a part of the message itself: the receiver copies fields with the option STRING_PIECE anyway. */
function viewBytes(r: PbfReader): Uint8Array {
  const length = r.readVarint();
  const from = r.pos;
  r.pos += length;
  if (r.pos > r.buf.length) throw new RangeError('bytes are longer than the message');
  return new Uint8Array(r.buf.buffer, r.buf.byteOffset + from, length);
}

function expectOnly(before: object | undefined): void {
  if (before !== undefined) throw new RangeError('more than one field of a oneof is set');
}

function add<T>(list: T[], value: T, max: number): void {
  if (list.length >= max) throw new RangeError(\`too many in a list: at most \${max} are allowed\`);
  list.push(value);
}
`;

export function generateWire() {
  const changedAtMs = (file) => statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  if (changedAtMs(generated) > Math.max(changedAtMs(proto), changedAtMs(self))) return;
  // Written to a temporary file and renamed, so that nobody reads half a file.
  const made = join(wire, `.generated-${process.pid}`);
  const messages = parse(readFileSync(proto, 'utf8'));
  writeFileSync(made, head + messages.map(codeOf).join(''));
  renameSync(made, generated);
}

if (process.argv[1] === self) generateWire();
