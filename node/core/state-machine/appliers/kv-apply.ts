import { type ConclaveError, errors } from '../../model/errors.ts';
import type { KvCommand, KvDeleteCommand, KvPutCommand } from '../../model/kv-command.ts';
import { limits } from '../../model/settings.ts';
import { type Applied, accepted } from '../applied.ts';
import type { ClusterState } from '../cluster-state.ts';

/** Kind of the event for a change of the key-value space. The event names the key and never carries the value. */
export const kvChanged = 'kvChanged';

/** The size that counts for a key and its value: characters of the key plus bytes of the value. */
const bytesOf = (key: string, value: Uint8Array): number => key.length + value.byteLength;

/** Applies the commands of the key-value space. Deterministic, like `apply`. */
export const kvAppliers = {
  kvPut(state: ClusterState, command: KvPutCommand, index: number): Applied {
    const { key, value } = command;
    const known = state.kv.get(key);
    const error = whyNot(state, command) ?? whyNotFit(state, key, value);
    if (error !== undefined) return { ok: false, error };
    state.kvBytes += bytesOf(key, value) - (known === undefined ? 0 : bytesOf(key, known.value));
    // A copy: the command's bytes may be part of a whole message of entries, which would stay in memory.
    state.kv.set(key, { value: value.slice(), index });
    return accepted(kvChanged, `${key} set`, { key, bytes: value.byteLength });
  },

  kvDelete(state: ClusterState, command: KvDeleteCommand): Applied {
    const { key } = command;
    const known = state.kv.get(key);
    const error = whyNot(state, command) ?? (known === undefined ? errors.keyUnknown({ key }) : undefined);
    if (known === undefined || error !== undefined) return { ok: false, error: error ?? errors.keyUnknown({ key }) };
    state.kvBytes -= bytesOf(key, known.value);
    state.kv.delete(key);
    return accepted(kvChanged, `${key} deleted`, { key });
  },
};

/** Why the condition of a command is not met; undefined when it is met or there is none. */
function whyNot(state: ClusterState, { key, ifIndex }: KvCommand): ConclaveError | undefined {
  const index = state.kv.get(key)?.index ?? 0;
  if (ifIndex !== undefined && ifIndex !== index) return errors.keyChanged({ key, ifIndex, index });
  return undefined;
}

function whyNotFit(state: ClusterState, key: string, value: Uint8Array): ConclaveError | undefined {
  const { kvValueBytesMax } = limits;
  const { kvKeysMax, kvBytesMax } = state.quotas;
  const known = state.kv.get(key);
  if (value.byteLength > kvValueBytesMax) return errors.bodyTooLarge({ what: 'value', bytesMax: kvValueBytesMax });
  if (known === undefined && state.kv.size >= kvKeysMax) return errors.kvFull({ what: 'keys', max: kvKeysMax });
  const grows = bytesOf(key, value) - (known === undefined ? 0 : bytesOf(key, known.value));
  // A change that does not need more space is accepted even when the limit is reached.
  if (grows > 0 && state.kvBytes + grows > kvBytesMax) return errors.kvFull({ what: 'bytes', max: kvBytesMax });
  return undefined;
}
