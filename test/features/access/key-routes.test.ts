import { expect, test } from 'vitest';
import { readPublicKeys } from '../../../node/host/network/key-files.ts';
import { publicKeyPem } from '../../fixtures/tokens.ts';
import { Served } from '../../http/served.ts';

const served = new Served('/api/v1/cluster');
const [own = ''] = readPublicKeys(publicKeyPem);

test.each([
  ['spares the key of its token if that replaces a lost one', 0, own, own],
  ['ends the key of its token if that is an ordinary generation', 1, own, undefined],
  ['ends a key from a file that has not signed its token', 0, `MCowBQYDK2VwAyEA${'A'.repeat(43)}=`, undefined],
])('a retirement %s', async (_name, generation, publicKey, spares) => {
  const signing = [{ generation, madeMs: 0, publicKey }];
  served.node.intercepts.keys = () => ({ network: [], signing, due: undefined, behind: [] });
  served.node.intercepts.retireKeys = () => ({ network: [], signing, due: undefined, behind: [] });
  expect((await served.send('POST', '/keys/retire', { kind: 'signing' })).statusCode).toBe(200);
  expect(served.node.asked.at(-1)).toEqual({ type: 'retireKeys', kind: 'signing', spares });
});
