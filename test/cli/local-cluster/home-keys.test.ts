import { once } from 'node:events';
import { mkdtempDisposable } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { FleetNode } from '../../../docker/fleet.ts';
import { keyFiles, openHome } from '../../../node/cli/local-cluster/home.ts';
import { checkJoinKey, publicHalfOf } from '../../../node/cli/local-cluster/home-keys.ts';

test('a node is added only to a cluster that has the join key of the state directory', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'conclave-home-keys-'));
  const home = openHome(join(directory.path, 'c'));
  await home.makeSecrets();
  let keys: object;
  await using server = createServer((_request, response) => response.end(JSON.stringify(keys)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const admin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const check = () => checkJoinKey(home, [{ state: 'running', admin } as FleetNode]);

  keys = { signing: [], join: { public_key: publicHalfOf((await home.readSecret(keyFiles.joinKey)) ?? '') } };
  await check();
  keys = { signing: [], join: { public_key: 'another' } };
  await expect(check()).rejects.toThrow('"conclave keys rotate join --name c"');
});
