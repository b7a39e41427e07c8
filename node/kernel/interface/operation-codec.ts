import { noModules, type Registry } from '../../kernel/registry.ts';
import { fromBytes, fromJson, toBytes, toJson } from '../../lib/text.ts';
import type { Operation } from './operation.ts';

/** Encodes an operation for another node: as JSON, or in the binary form that a module has for its log command. */
export function encodeOperation(operation: Operation, modules = noModules): Uint8Array {
  const codec = modules.commands.get(operation.type)?.codec;
  if (codec === undefined) return toBytes(toJson(operation));
  const { type: kind, ...fields } = operation;
  return codec.encode({ ...fields, kind, atMs: 0 });
}

/** Decodes an operation without validating it. Throws when the bytes have neither form. */
export function decodeOperation(bytes: Uint8Array, modules: Registry): Operation {
  const codec = modules.codecOf(bytes);
  if (codec === undefined) return fromJson(fromBytes(bytes)) as Operation;
  const { kind, atMs: _, ...fields } = codec.decode(bytes);
  return { ...fields, type: kind } as Operation;
}
