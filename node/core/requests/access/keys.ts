import type { Serial } from '../../../../consensus/sessions.ts';
import type { Done, OperationOf } from '../../../kernel/interface/operation.ts';
import type { Check } from '../../../kernel/interface/operation-check.ts';
import type { Decisions } from '../../../kernel/log/decisions.ts';
import type { KeyRotation } from '../../../kernel/membership/key-rotation.ts';
import { type ErrorBody, errors } from '../../../kernel/model/errors.ts';
import {
  type KeyCommand,
  type KeyKind,
  type KeysView,
  keyKinds,
  publicKeyPattern,
} from '../../../kernel/model/keys.ts';
import { refuseInLog } from '../../../kernel/rpc/conclusion.ts';
import { nameOf } from '../../../kernel/state/member-name.ts';
import { holdersBelow, withFileKeys } from '../../state-machine/access/key-apply.ts';

interface KeyParts {
  decisions: Decisions;
  keys: KeyRotation;
}

export const checkRotateKey: Check = ({ kind, publicKey }) =>
  kind === 'network' ||
  ((kind === 'signing' || kind === 'join') && typeof publicKey === 'string' && publicKeyPattern.test(publicKey))
    ? undefined
    : 'kind: network, or signing or join with an Ed25519 public key';

export const checkRetireKeys: Check = ({ kind, spares }) => {
  if (!keyKinds.includes(kind as KeyKind)) return 'kind';
  return spares === undefined || typeof spares === 'string' ? undefined : 'spares';
};

export function keysView({ decisions: { state }, keys: { inUse } }: KeyParts): KeysView {
  const { keys } = state;
  const network = keys.network.length > 0 ? keys.network : inUse.ring.network;
  return {
    network: network.map(({ generation, madeMs }) => ({ generation, madeMs })),
    signing: withFileKeys(keys, inUse.verifying).map(({ generation, madeMs, key }) => ({
      generation,
      madeMs,
      publicKey: key,
    })),
    join: state.admissions.joinKey,
    due: keys.due?.reason,
    behind: holdersBelow(state, keys.revision).map((node) => ({
      node,
      name: state.admissions.grants.get(node)?.name ?? nameOf(state, node),
      isAlive: state.isAlive(node),
      lacks: keyKinds.filter((kind) => (keys.held[node] ?? 0) < (keys[kind].at(-1)?.revision ?? 0)),
    })),
  };
}

function propose(
  at: KeyParts,
  command: KeyCommand,
  by: Serial,
  done: (outcome: { ok: true; result: KeysView } | { ok: false; error: ErrorBody }) => void,
): void {
  at.decisions.propose({ ...command, by }, (result) => done(result.ok ? { ok: true, result: keysView(at) } : result));
}

export function rotateKey(at: KeyParts, asked: OperationOf<'rotateKey'>, by: Serial, done: Done<'rotateKey'>): void {
  const { ring, verifying: inUse } = at.keys.inUse;
  // The repetition of an interrupted rotation finds its key in place.
  const { keys, admissions } = at.decisions.state;
  const newest = asked.kind === 'join' ? admissions.joinKey : keys.signing.at(-1);
  if (asked.kind !== 'network' && newest?.key === asked.publicKey) return done({ ok: true, result: keysView(at) });
  if (asked.kind === 'network' && ring.network.length === 0) {
    const reason = 'the cluster runs without a network key, so there is none to replace';
    return refuseInLog(at.decisions, errors.commandInvalid({ reason }), by, done);
  }
  if (asked.kind === 'join') return propose(at, { kind: 'joinKeySet', key: asked.publicKey }, by, done);
  const command: KeyCommand =
    asked.kind === 'network' ? { kind: 'networkKeyOrder' } : { kind: 'signingKeyAdd', key: asked.publicKey, inUse };
  propose(at, command, by, done);
}

export function retireKeys(
  at: KeyParts,
  { kind, spares }: OperationOf<'retireKeys'>,
  by: Serial,
  done: Done<'retireKeys'>,
): void {
  // A rotation has copied the key from the file into the log, where a retirement spares only the newest.
  const isSuperseded =
    at.decisions.state.keys.signing.slice(0, -1).some(({ key }) => key === spares) ||
    at.decisions.proposedDrafts().some((draft) => draft.kind === 'signingKeyAdd' && draft.key !== spares);
  if (spares !== undefined && isSuperseded) {
    const reason = 'it would retire the key of this token. Use a token of the newest signing key';
    return refuseInLog(at.decisions, errors.commandInvalid({ reason }), by, done);
  }
  const inUse = at.keys.inUse.verifying.filter((key) => key !== spares);
  propose(at, { kind: 'keysRetire', keys: kind, inUse }, by, done);
}
