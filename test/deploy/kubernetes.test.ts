import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { readEnvironment } from '../../node/config/environment.ts';
import { allRoutes } from '../../node/http/routes/all-routes.ts';
import { allOptions, chart, headerOf, plainManifests, render } from '../../scripts/manifests.ts';
import { checkSchema } from './schema-check.ts';

const renderings = [plainManifests, allOptions];
const hasHelm = spawnSync('sh', ['-c', 'command -v helm']).status === 0;
const objectsIn = (file: string) => parseAllDocuments(readFileSync(file, 'utf8')).map((one) => one.toJS());
const statefulSetIn = (file: string) => objectsIn(file).find(({ kind }) => kind === 'StatefulSet');

/** The variables of a pod's container, as a kubelet expands them. */
function variablesOf(file: string, pod: string): Record<string, string> {
  const fields: Record<string, string> = {
    'metadata.name': pod,
    'metadata.namespace': 'shop',
    'spec.nodeName': 'worker-7',
    'status.podIP': '10.1.2.3',
  };
  const variables: Record<string, string> = { CONCLAVE_DATA: '/data', CONCLAVE_ADMIN_HOST: '0.0.0.0' };
  for (const { name, value, valueFrom } of statefulSetIn(file).spec.template.spec.containers[0].env) {
    variables[name] =
      fields[valueFrom?.fieldRef.fieldPath] ??
      value.replaceAll(/\$\((\w+)\)/g, (whole: string, other: string) => variables[other] ?? whole);
  }
  return variables;
}

describe('the files for Kubernetes', () => {
  it.each(renderings)('neither the chart nor its rendering was changed alone (%#)', (rendering) => {
    const [, header, body = ''] = /^(.*?\n)(.*)$/s.exec(readFileSync(rendering.file, 'utf8')) ?? [];
    expect(header, 'run "node scripts/manifests.ts"').toBe(headerOf(rendering, body));
  });

  it('every object fits the schema of the API', async () => {
    const files = [...renderings.map(({ file }) => file), join(chart, '..', 'autoscaler.yaml')];
    const objects = files.flatMap(objectsIn);
    expect(objects).toHaveLength(11);
    for (const object of objects) await checkSchema(object);
  });

  it.each([
    ['periodSeconds: 10', 'periodSecond: 10', /unknown fields: .*livenessProbe\/periodSecond$/],
    ['  serviceName:', '  runAsUser: 1\n  serviceName:', /unknown fields: \/spec\/runAsUser$/],
    ['replicas: 3', 'replicas: three', /replicas must be integer/],
  ])('the check of schemas fails when %j becomes %j', async (right, wrong, message) => {
    const [text = ''] = /apiVersion: apps.*/s.exec(readFileSync(plainManifests.file, 'utf8')) ?? [];
    await expect(checkSchema(parse(text.replace(right, wrong)))).rejects.toThrow(message);
  });

  it('a node accepts the settings of a pod, and only the first pods found a cluster', () => {
    expect(readEnvironment(variablesOf(plainManifests.file, 'conclave-2'))).toMatchObject({
      expect: 3,
      machine: 'worker-7',
      https: { certificateFile: '/tls/tls.crt' },
      announce: ['/ip4/10.1.2.3/tcp/7000', '/dns4/conclave-2.conclave-peers.shop.svc.cluster.local/tcp/7000'],
    });
    expect(readEnvironment(variablesOf(plainManifests.file, 'conclave-3')).expect).toBe(0);
    expect(readEnvironment(variablesOf(allOptions.file, 'conclave-4'))).toMatchObject({
      expect: 5,
      agentsMax: 200,
      isPlainExposed: true,
    });
  });

  it('only the pods of the release reach the peer port, and only those of the namespace or of apiFrom the API', () => {
    const policyIn = (file: string) => objectsIn(file).find(({ kind }) => kind === 'NetworkPolicy').spec;
    const pods = statefulSetIn(plainManifests.file).spec.selector;
    const rule = (port: number, from: object) => ({ ports: [{ port, protocol: 'TCP' }], from: [from] });
    const peers = rule(7000, { podSelector: pods });
    expect(policyIn(plainManifests.file)).toEqual({
      podSelector: pods,
      policyTypes: ['Ingress'],
      ingress: [peers, rule(8000, { podSelector: {} })],
    });
    expect(policyIn(allOptions.file).ingress).toEqual([
      peers,
      rule(8000, { namespaceSelector: { matchLabels: { team: 'trading' } } }),
      { ports: [{ port: 7100 }] },
    ]);
  });

  it('a pod has the volume with the file that a setting names', () => {
    const { volumes, containers } = statefulSetIn(allOptions.file).spec.template.spec;
    expect(variablesOf(allOptions.file, 'conclave-0')['CONCLAVE_BACKUP_SECRETS_FILE']).toBe('/files/backup.env');
    expect(containers[0].volumeMounts).toContainEqual({ name: 'files', mountPath: '/files', readOnly: true });
    expect(volumes).toContainEqual({ name: 'files', secret: { secretName: 'conclave-files', defaultMode: 288 } });
  });

  it.each(renderings)('the probes need no token, and a node has ended before it is killed (%#)', ({ file }) => {
    const { containers, terminationGracePeriodSeconds } = statefulSetIn(file).spec.template.spec;
    const { startupProbe, livenessProbe, readinessProbe, lifecycle } = containers[0];
    const paths = [startupProbe, livenessProbe, readinessProbe].map(({ httpGet }) => httpGet.path);
    expect(allRoutes.filter(({ open }) => open).map(({ url }) => url)).toEqual(expect.arrayContaining(paths.slice(1)));
    expect(paths).toEqual(['/health/live', '/health/live', '/health/settled']);
    expect(terminationGracePeriodSeconds - lifecycle.preStop.sleep.seconds).toBeGreaterThan(
      readEnvironment(variablesOf(file, 'conclave-0')).stopTimeoutS,
    );
  });
});

describe.skipIf(!hasHelm)('the chart (needs helm)', () => {
  it.each(renderings)('renders the files that are checked (%#)', (rendering) => {
    expect(render(rendering)).toBe(readFileSync(rendering.file, 'utf8'));
  });

  it.each([
    ['image=a:1,keysSecret=keys', /tlsSecret is missing/],
    ['image=a:1,keysSecret=keys,tlsSecret=tls,unsafePlainHttp=true', /exclude each other/],
    ['image=a:1,tlsSecret=tls', /keysSecret is missing/],
    ['keysSecret=keys,tlsSecret=tls', /image is missing/],
    ['image=a:1,keysSecret=keys,tlsSecret=tls,replicas=2', /replicas is less than founders/],
    ['image=a:1,keysSecret=keys,replica=2', /replica.* not allowed/],
  ])('refuses %s', (values, message) => {
    expect(spawnSync('helm', ['template', chart, '--set', values], { encoding: 'utf8' }).stderr).toMatch(message);
  });
});
