import {
  type ClusterKeys,
  type Key,
  type KeyCommand,
  networkKeysMax,
  newestOf,
  orderedKeysMax,
  retiredKeysMax,
  signingKeysMax,
} from '../../../kernel/model/keys.ts';
import { type Applied, accepted, refuse } from '../../../kernel/state/applied.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';

type Of<K extends KeyCommand['kind']> = Extract<KeyCommand, { kind: K }> & { atMs: number };

/** An invited node that was given a key within this time before it was replaced may still join with it, ms. */
const invitedWithinMs = 600_000;

/** Whether the cluster knows an identity and has not removed it. A founder votes before it is listed as a member. */
export function isKeyHolder({ members, voters, admissions, keys }: ClusterState, node: NodeId): boolean {
  if (admissions.removals.has(node)) return false;
  const rotatedMs = Math.max(keys.network.at(-1)?.madeMs ?? 0, keys.signing.at(-1)?.madeMs ?? 0);
  const { redeemedMs = Number.NEGATIVE_INFINITY } = admissions.grants.get(node) ?? {};
  return members.has(node) || voters.has(node) || redeemedMs + invitedWithinMs > rotatedMs;
}

/** The identities that are to have the keys. */
export function keyHolders(state: ClusterState): NodeId[] {
  const known = new Set([...state.members.keys(), ...state.voters.keys(), ...state.admissions.grants.keys()]);
  return [...known].filter((node) => isKeyHolder(state, node));
}

/** The identities that have not confirmed a revision. */
export const holdersBelow = (state: ClusterState, revision: number): NodeId[] =>
  keyHolders(state).filter((node) => (state.keys.held[node] ?? 0) < revision);

/** The identities that may lack the newest network key. */
export const lackingNetworkKey = (state: ClusterState): NodeId[] =>
  state.keys.network.length > 1 ? holdersBelow(state, state.keys.network.at(-1)?.revision ?? 0) : [];

/** Whether older network keys are left that nobody needs any more. */
export const hasUnusedKeys = (state: ClusterState): boolean =>
  state.keys.network.length > 1 && lackingNetworkKey(state).length === 0;

/** Whether a node may join with that generation of the network key: a new identity needs the newest, and none be due. */
export function hasNetworkKey(state: ClusterState, node: NodeId, generation: number): boolean {
  return isKeyHolder(state, node) || (state.keys.due === undefined && generation >= newestOf(state.keys.network));
}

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

/** Adds the signing keys that only a file has to those of the log, as the oldest. */
export function withFileKeys({ signing, retired }: ClusterKeys, inUse: readonly string[]): Key[] {
  const fromFile = inUse.filter((key) => !retired.includes(key) && !signing.some((one) => one.key === key));
  const generation = signing.length === 0 ? 1 : 0;
  return [...fromFile.map((key) => ({ generation, key, revision: 0, madeMs: 0 })), ...signing];
}

const retiredEvent = (kind: string, generation: number, effect: string): Applied =>
  accepted('keysRetired', `the ${kind} keys before generation ${generation} are retired: ${effect}`, {
    key: kind,
    generation,
  });

/** Applies the commands about keys. Deterministic, like `apply`. No event contains a key. */
export const keyAppliers = {
  networkKeyOrder(state: ClusterState, _: Of<'networkKeyOrder'>, index: number): Applied {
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

  networkKeyReplace(state: ClusterState, { due: seen, key, first, atMs }: Of<'networkKeyReplace'>): Applied {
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

  signingKeyAdd(state: ClusterState, { key, inUse, atMs }: Of<'signingKeyAdd'>): Applied {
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

  joinKeySet({ admissions }: ClusterState, { key, atMs }: Of<'joinKeySet'>): Applied {
    if (admissions.joinKey?.key === key) return refuse('the cluster has this join key already');
    const generation = (admissions.joinKey?.generation ?? 0) + 1;
    admissions.joinKey = { generation, key, madeMs: atMs };
    return accepted('keyRotated', `the join key has generation ${generation}`, { key: 'join', generation });
  },

  keysRetire(state: ClusterState, { keys: kind, inUse }: Of<'keysRetire'>): Applied {
    const { keys } = state;
    const newest = keys[kind].at(-1);
    if (newest === undefined) return refuse(neverRotatedText(kind));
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

  keysConfirm(state: ClusterState, { revision, nodes }: Of<'keysConfirm'>): Applied {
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
    const behind = holdersBelow(state, revision).length;
    const text = `${held.length - behind} of ${held.length} members have the newest keys`;
    return accepted('keysConfirmed', text, { behind });
  },
};

const neverRotatedText = (kind: string): string =>
  `the ${kind} key was never rotated. Run "conclave keys rotate ${kind}"`;
