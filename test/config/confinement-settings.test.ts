import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { readConfinement } from '../../node/config/confinement-settings.ts';

const here = join(import.meta.dirname, '..');

describe('the settings of the confinement', () => {
  test('every path that a setting names is hidden, and so are the state folders around them', () => {
    const variables = {
      CONCLAVE_DATA: '/srv/state/prod/nodes/node-1/data',
      CONCLAVE_NETWORK_KEY_FILE: '/usr/lib/app/.conclave/prod/secrets/network.key',
      CONCLAVE_OF_A_LATER_RELEASE_FILE: '/etc/ssl/certs/secret',
      CONCLAVE_CONTAINERS: '/run/user/1000/engine.sock',
      OTEL_EXPORTER_OTLP_CLIENT_KEY: '/opt/otel.key',
    };
    const { hidden } = readConfinement({ ...variables, CONCLAVE_NAME: 'node-1' });
    const folders = ['/srv/state/prod', '/usr/lib/app/.conclave', '/var/run/docker.sock', '/run/docker.sock'];
    expect(hidden.toSorted()).toEqual([...Object.values(variables), ...folders].toSorted());
  });

  test('a grant is for reading, unless it ends in :rw', () => {
    expect(readConfinement({ CONCLAVE_GRANTS: `home:a=${here},*=${tmpdir()}:rw` }).grants).toEqual([
      { type: 'home:a', path: here, isWritable: false },
      { type: '*', path: tmpdir(), isWritable: true },
    ]);
  });

  test.for([
    ['/srv', /not an agent type/],
    ['a=papers', /absolute path/],
    [`a=${here}/missing`, /does not exist/],
    [`a=${here}/host`, /is the node's own/],
  ] as const)('the grant %s is refused', ([grant, problem]) => {
    expect(() => readConfinement({ CONCLAVE_DATA: here, CONCLAVE_GRANTS: grant })).toThrow(problem);
  });
});
