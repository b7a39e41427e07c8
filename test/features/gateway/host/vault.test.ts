import { expect, test } from 'vitest';
import { Vault } from '../../../../node/features/gateway/host/vault.ts';
import { gatewayOf, secretViews } from '../../../../node/features/gateway/state.ts';
import { ClusterState } from '../../../../node/kernel/state/cluster-state.ts';
import { encodeState, loadState } from '../../../../node/kernel/state/state-snapshot.ts';
import { fromBytes } from '../../../../node/lib/text.ts';
import { modules } from '../../../../node/modules.ts';
import { addMember, decide } from './stage.ts';

const value = 'sk-the-real-key';
const read = (vault: Vault, name = 'KEY'): string | undefined => {
  const secret = vault.secretsOf('writer').get(name);
  return secret && vault.valueOf(secret);
};

async function twoNodes() {
  const state = new ClusterState(modules);
  const [a, b] = [await addMember(state), await addMember(state)];
  const [first, second] = [new Vault(a), new Vault(b)];
  decide(state, { kind: 'secretPut', secret: first.seal({ name: 'KEY' }, value) });
  return { state, a, b, first, second };
}

test("every member reads a secret from a snapshot, which is of no use without a member's identity", async () => {
  const { state, a, b } = await twoNodes();
  const snapshot = encodeState(state);
  for (const form of [value, btoa(value).slice(0, 16)]) expect(fromBytes(snapshot)).not.toContain(form);
  const loaded = new ClusterState(modules);
  loadState(loaded, snapshot);
  expect(encodeState(loaded)).toEqual(snapshot);
  const readers = [a, b, { ...a, identity: b.identity }].map((init) => new Vault({ ...init, state: () => loaded }));
  expect(readers.map((vault) => read(vault))).toEqual([value, value, undefined]);
});

test('a new member gets the key from the first living member that has it', async () => {
  const { state, a, first, second } = await twoNodes();
  const third = new Vault(await addMember(state));
  expect([read(third), second.nextShare()]).toEqual([undefined, undefined]);
  expect(first.nextShare()?.copies).toHaveLength(1);
  Object.assign(state.members.get(a.self) ?? {}, { membership: 'dead' });
  decide(state, { kind: 'secretKeyShare', key: second.nextShare() ?? { id: '', copies: [] } });
  expect([read(third), second.nextShare()]).toEqual([value, undefined]);
});

test('a secret that is put after a node has left has a key that the node never had', async () => {
  const { state, b, first, second } = await twoNodes();
  const put = (name: string) => decide(state, { kind: 'secretPut', secret: first.seal({ name }, value) });
  put('SAME');
  expect(gatewayOf(state).keys).toHaveLength(1);
  state.members.delete(b.self);
  put('LATER');
  expect([read(first, 'LATER'), read(second, 'LATER'), gatewayOf(state).keys.length]).toEqual([value, undefined, 2]);
  put('KEY');
  put('SAME');
  expect(gatewayOf(state).keys).toHaveLength(1);
});

test('a secret is lost with the last member that had its key, and can be put again', async () => {
  const { state } = await twoNodes();
  state.members.clear();
  const heir = new Vault(await addMember(state));
  expect(secretViews(state)).toMatchObject([{ isLost: true }]);
  decide(state, { kind: 'secretPut', secret: heir.seal({ name: 'KEY' }, 'again') });
  expect([read(heir), secretViews(state)]).toMatchObject(['again', [{ isLost: false }]]);
});
