import { Type } from 'typebox';
import { errors } from '../../kernel/model/errors.ts';
import {
  type ClusterKeys,
  type JoinKey,
  type Key,
  type KeyKind,
  keyKinds,
  networkKeysMax,
  newestOf,
  publicKeyPattern,
  retiredKeysMax,
  signingKeysMax,
  verifyingKeysOf,
  withFileKeys,
} from '../../kernel/model/keys.ts';
import type { Handlers, Kernel } from '../../kernel/module.ts';
import { defineOperation, leaderOnly } from '../../kernel/operation.ts';
import { flag, list, number, optional, text, typed } from '../../kernel/schema.ts';
import { type Applied, accepted, refuse } from '../../kernel/state/applied.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { isKeyHolder } from '../../kernel/state/member-apply.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import type { Appliers, Invitations } from './invitations.ts';

/** An operator's rotation is refused at this many network keys. The rest is for removals, which cannot wait. */
export const orderedKeysMax = 12;

/** The keys for an operator, without anything secret. */
export interface KeysView {
  network: { generation: number; madeMs: number }[];
  /** `generation` is 0 for a key that only the leader's file has. */
  signing: { generation: number; madeMs: number; publicKey: string }[];
  join?: JoinKey | undefined;
  /** Why the network key is about to be replaced. */
  due: string | undefined;
  /** The nodes that have not confirmed the last change, with the kinds whose newest key they may lack. */
  behind: { node: NodeId; name: string; isAlive: boolean; lacks: KeyKind[] }[];
}

const madeMs = optional(number('null for a key from the files of the nodes'));
const publicKey = text('SPKI in base 64');

/** A `KeysView` as the routes show it. */
export const ShownKeys = Type.Object({
  network: list(Type.Object({ generation: number(), madeMs })),
  signing: list(
    Type.Object({
      generation: number("0 for a key that was put into the leader's file after a rotation"),
      madeMs,
      publicKey,
    }),
  ),
  join: optional(
    Type.Object(
      { generation: number(), madeMs, publicKey },
      { description: 'null while only invitations admit nodes' },
    ),
  ),
  networkKeyDue: optional(text('why the leader is about to replace the network key')),
  behind: list(
    Type.Object({
      id: text(),
      name: text('a node that has not confirmed the last change'),
      alive: flag(),
      lacks: list(text('`network` or `signing`, if the node may lack the newest key of that kind')),
    }),
  ),
});

export const keysUrl = '/api/v1/cluster/keys';

export const keyOperations = {
  keys: defineOperation({
    kind: 'query',
    input: leaderOnly,
    output: typed<KeysView>(),
    route: {
      method: 'GET',
      url: keysUrl,
      role: 'admin',
      summary: 'Lists the generations of the keys, oldest first, and the nodes that lack the newest',
      defaults: { consistency: 'leader' },
      answer: ShownKeys,
    },
  }),
  /** The leader makes a network key itself, soon after the answer. Of the other kinds it gets only the public half. */
  rotateKey: defineOperation({
    kind: 'command',
    input: {
      kind: Type.Enum([...keyKinds, 'join']),
      publicKey: optional(Type.String({ pattern: publicKeyPattern.source })),
    },
    rule: (asked) =>
      asked.kind === 'network' || asked.publicKey !== undefined
        ? undefined
        : 'kind: network, or signing or join with an Ed25519 public key',
    output: typed<KeysView>(),
    route: {
      method: 'POST',
      url: `${keysUrl}/rotate`,
      role: 'admin',
      summary: 'Adds a generation of the network key or the signing key, or replaces the join key',
      description:
        'The leader makes the network key a moment after the answer. For a signing key, `public_key` is the public half ' +
        '(Ed25519, SPKI in base 64); use the private half when `GET keys` lists no living node as `behind`. A join key ' +
        'is given in the same way, and the one before it ends at once.',
      body: ['kind', 'publicKey'],
      answer: ShownKeys,
    },
  }),
  /** Retires all generations but the newest. `spares`: a signing key from the leader's file that stays as well. */
  retireKeys: defineOperation({
    kind: 'command',
    input: { kind: Type.Enum([...keyKinds]), spares: optional(text()) },
    output: typed<KeysView>(),
    route: {
      method: 'POST',
      url: `${keysUrl}/retire`,
      role: 'admin',
      summary: 'Retires all generations of a key but the newest',
      description:
        'Tokens of a retired signing key are refused, and their streams of events end. A node that has only retired ' +
        'network keys needs new key files. A signing key of generation 0 is not retired with one of its own tokens.',
      body: ['kind'],
      answer: ShownKeys,
    },
  }),
};

export type KeyCommand =
  /** Makes the replacement of the network key due. */
  | { kind: 'networkKeyOrder' }
  /**
   * `due`: the index of the reason that the leader saw. `first`: the leader's own key, for a log that has none yet.
   * Both `key` and `first` are missing in a cluster without a network key.
   */
  | { kind: 'networkKeyReplace'; due: number; key?: string; first?: { origin: string; key: Key } }
  /** `inUse`: the keys that verify tokens on the leader, which may come from its file. */
  | { kind: 'signingKeyAdd'; key: string; inUse: string[] }
  /** Replaces the join key. `key`: the public half. */
  | { kind: 'joinKeySet'; key: string }
  | { kind: 'keysRetire'; keys: KeyKind; inUse: string[] }
  /** These nodes have that revision on their disks. */
  | { kind: 'keysConfirm'; revision: number; nodes: NodeId[] };

/** The nodes that are entitled to the keys. */
export function keyHolders(state: ClusterState): NodeId[] {
  const known = new Set([...state.members.keys(), ...state.voters.keys(), ...state.admissions.grants.keys()]);
  return [...known].filter((node) => isKeyHolder(state, node));
}

/** The nodes that have not confirmed a revision. */
const nodesBelow = (state: ClusterState, revision: number): NodeId[] =>
  keyHolders(state).filter((node) => (state.keys.held[node] ?? 0) < revision);

/** The nodes that may lack the newest network key. */
export const lackingNetworkKey = (state: ClusterState): NodeId[] =>
  state.keys.network.length > 1 ? nodesBelow(state, state.keys.network.at(-1)?.revision ?? 0) : [];

/** Whether older network keys are left that nobody needs any more. */
export const hasUnusedKeys = (state: ClusterState): boolean =>
  state.keys.network.length > 1 && lackingNetworkKey(state).length === 0;

/** Makes the leader replace the network key. `isExposed`: somebody outside the cluster has the present one. */
export function requireNetworkKey(state: ClusterState, index: number, reason: string, isExposed: boolean): void {
  const due = { index, reason, isExposed: isExposed || state.keys.due?.isExposed === true };
  state.keys = { ...state.keys, due };
}

/**
 * Keeps the limit of network keys. A node has the key that it confirmed, and perhaps the next few, of which it takes the
 * last for the newest and accepts no other from everybody. So the key that is farthest above a confirmed one goes.
 */
function withinLimit(state: ClusterState, network: readonly Key[]): readonly Key[] {
  if (network.length <= networkKeysMax) return network;
  const confirmedBy = (node: NodeId): Key | undefined =>
    network.findLast(({ revision }) => revision <= (state.keys.held[node] ?? 0)) ?? network[0];
  const confirmed = new Set(keyHolders(state).map(confirmedBy));
  let below = Number.NEGATIVE_INFINITY;
  const distances = network.slice(0, -1).map((key) => {
    if (confirmed.has(key)) below = key.generation;
    return key.generation - below;
  });
  return network.toSpliced(distances.indexOf(Math.max(...distances)), 1);
}

function withNewestNetworkKey({ keys, admissions }: ClusterState): ClusterKeys {
  const older = admissions.removals.size === 0 ? [] : keys.network.slice(0, -1).map(({ key }) => key);
  return { ...keys, network: keys.network.slice(-1), former: [...keys.former, ...older].slice(-networkKeysMax) };
}

const retiredEvent = (kind: string, generation: number, effect: string): Applied =>
  accepted('keysRetired', `the ${kind} keys before generation ${generation} are retired: ${effect}`, {
    key: kind,
    generation,
  });

/** No event contains a key. */
export const keyAppliers: Appliers<KeyCommand> = {
  networkKeyOrder(_, _command, index, state) {
    // An absent member may have any of these keys as its newest, so dropping one could lock it out.
    if (state.keys.network.length >= orderedKeysMax) {
      return refuse(
        `${orderedKeysMax} network keys are in use for members that lack the newest; "conclave keys" names them. Start or ` +
          'remove those, or run "conclave keys retire network"',
      );
    }
    requireNetworkKey(state, index, 'an operator asked for it', false);
    return accepted('networkKeyOrdered', 'an operator asked for a new network key', {});
  },

  networkKeyReplace(_, { due: seen, key, first, atMs }, _index, state) {
    const { due, ...keys } = state.keys;
    // A node that was removed since then may have received this entry.
    if (due?.index !== seen) return refuse('the network key was made before the last reason to replace it');
    const before = keys.network.length > 0 || first === undefined ? keys.network : [first.key];
    if (key === undefined || before.length === 0) {
      state.keys = keys;
      return accepted('networkKeyMissing', `${due.reason}, but there is no network key to replace`, {});
    }
    const revision = keys.revision + 1;
    const generation = newestOf(before) + 1;
    state.keys = {
      ...keys,
      revision,
      origin: keys.origin || (first?.origin ?? ''),
      network: withinLimit(state, [...before, { generation, key, revision, madeMs: atMs }]),
      trustedFrom: due.isExposed ? generation : keys.trustedFrom,
    };
    return accepted('keyRotated', `the network key has generation ${generation}: ${due.reason}`, {
      key: 'network',
      generation,
    });
  },

  signingKeyAdd(_, { key, inUse, atMs }, _index, state) {
    const { keys } = state;
    const before = withFileKeys(keys, inUse).filter((one) => one.key !== key);
    if (keys.retired.includes(key) || keys.signing.some((one) => one.key === key))
      return refuse('the cluster has had this signing key before. Make a new one');
    if (before.length >= signingKeysMax)
      return refuse(`${signingKeysMax} signing keys are in use. Run "conclave keys retire signing" first`);
    const revision = keys.revision + 1;
    const generation = Math.max(1, newestOf(before)) + 1;
    state.keys = { ...keys, revision, signing: [...before, { generation, key, revision, madeMs: atMs }] };
    return accepted('keyRotated', `the signing key has generation ${generation}`, { key: 'signing', generation });
  },

  joinKeySet(_, { key, atMs }, _index, { admissions }) {
    if (admissions.joinKey?.key === key) return refuse('the cluster has this join key already');
    const generation = (admissions.joinKey?.generation ?? 0) + 1;
    admissions.joinKey = { generation, key, madeMs: atMs };
    return accepted('keyRotated', `the join key has generation ${generation}`, { key: 'join', generation });
  },

  keysRetire(_, { keys: kind, inUse }, _index, state) {
    const { keys } = state;
    const newest = keys[kind].at(-1);
    if (newest === undefined) return refuse(`the ${kind} key was never rotated. Run "conclave keys rotate ${kind}"`);
    const { generation } = newest;
    const revision = keys.revision + 1;
    if (kind === 'network') {
      state.keys = { ...withNewestNetworkKey(state), revision, trustedFrom: generation };
      return retiredEvent(kind, generation, 'no node connects with them');
    }
    const older = withFileKeys(keys, inUse).slice(0, -1);
    const retired = [...keys.retired, ...older.map(({ key }) => key)];
    // The very first keys stay listed, since files most likely still have those.
    retired.splice(signingKeysMax, Math.max(0, retired.length - retiredKeysMax));
    state.keys = { ...keys, revision, signing: [newest], retired };
    return retiredEvent(kind, generation, 'their tokens are refused');
  },

  keysConfirm(_, { revision, nodes }, _index, state) {
    const { keys } = state;
    // A node is known to keep a key only if its confirmation precedes the next change in the log.
    if (revision !== keys.revision) return refuse('the keys have changed since');
    const confirmed = new Set(nodes);
    const held = keyHolders(state).map((node) => [node, confirmed.has(node) ? revision : (keys.held[node] ?? 0)]);
    state.keys = { ...keys, held: Object.fromEntries(held) };
    if (hasUnusedKeys(state)) {
      state.keys = withNewestNetworkKey(state);
      return retiredEvent('network', newestOf(keys.network), 'every member has the newest');
    }
    const behind = nodesBelow(state, revision).length;
    const text = `${held.length - behind} of ${held.length} members have the newest keys`;
    return accepted('keysConfirmed', text, { behind });
  },
};

function viewOf({ log: { state }, keys: own }: Kernel<Invitations>): KeysView {
  const { keys } = state;
  const network = keys.network.length > 0 ? keys.network : own.ring.network;
  return {
    network: network.map(({ generation, madeMs }) => ({ generation, madeMs })),
    signing: withFileKeys(keys, verifyingKeysOf(own)).map(({ generation, madeMs, key }) => ({
      generation,
      madeMs,
      publicKey: key,
    })),
    join: state.admissions.joinKey,
    due: keys.due?.reason,
    behind: nodesBelow(state, keys.revision).map((node) => ({
      node,
      name: state.admissions.grants.get(node)?.name ?? nameOf(state, node),
      isAlive: state.isAlive(node),
      lacks: keyKinds.filter((kind) => (keys.held[node] ?? 0) < (keys[kind].at(-1)?.revision ?? 0)),
    })),
  };
}

export function keyHandlers(kernel: Kernel<Invitations>): Handlers<typeof keyOperations> {
  const { log, keys: own } = kernel;
  const view = (): KeysView => viewOf(kernel);
  return {
    keys: view,
    rotateKey({ kind, publicKey: key = '' }, { done, propose }) {
      if (kind === 'network') {
        if (own.ring.network.length > 0) return propose({ kind: 'networkKeyOrder' }, view);
        return errors.commandInvalid({ reason: 'the cluster runs without a network key, so there is none to replace' });
      }
      // The retry of an interrupted rotation finds its key in place.
      const newest = kind === 'join' ? log.state.admissions.joinKey : log.state.keys.signing.at(-1);
      if (newest?.key === key) return done({ ok: true, result: view() });
      if (kind === 'join') return propose({ kind: 'joinKeySet', key }, view);
      return propose({ kind: 'signingKeyAdd', key, inUse: verifyingKeysOf(own) }, view);
    },
    retireKeys({ kind, spares }, { propose }) {
      // A rotation has copied the key from the file into the log, where a retirement spares only the newest.
      const isSuperseded =
        log.state.keys.signing.slice(0, -1).some(({ key }) => key === spares) ||
        log.proposedDrafts().some((draft) => draft.kind === 'signingKeyAdd' && draft.key !== spares);
      if (spares !== undefined && isSuperseded) {
        const reason = 'it would retire the key of this token. Use a token of the newest signing key';
        return errors.commandInvalid({ reason });
      }
      const inUse = verifyingKeysOf(own).filter((key) => key !== spares);
      return propose({ kind: 'keysRetire', keys: kind, inUse }, view);
    },
  };
}
