import { expect, test } from 'vitest';
import type { StatusJson } from '../../../node/cli/commands/status.ts';
import { trustHome } from '../../../node/cli/local-cluster/home-certificate.ts';
import { type Kubernetes, kubernetesPrograms, startKubernetes } from './kubernetes-lab.ts';
import { canHaveLab, outputOf, pollOptions } from './lab.ts';
import { startLoad } from './steady-load.ts';

const slowly = { ...pollOptions, interval: 2_000 };

interface Pod {
  metadata: { name: string; uid: string; deletionTimestamp?: string };
  status: { conditions?: { type: string; status: string }[] };
}

/** Makes a namespace that admits only the strictest pods, with a Secret that has new keys. */
async function prepare({ shell, machine }: Kubernetes, namespace: string): Promise<void> {
  const keys = `${machine.directory}/home/${namespace}/secrets`;
  await outputOf(machine.conclave(`keys make --name ${namespace}`));
  await outputOf(machine.conclave(`keys certificate conclave --name ${namespace}`));
  await trustHome(`${keys}/..`);
  await outputOf(
    shell(`kubectl create namespace ${namespace}
      kubectl label namespace ${namespace} pod-security.kubernetes.io/enforce=restricted
      kubectl config set-context --current --namespace ${namespace}
      kubectl create secret tls conclave-tls --cert ${keys}/api-certificate.pem --key ${keys}/api-key.pem
      kubectl create secret generic conclave-keys --from-file ${keys}/network.key --from-file ${keys}/join.key \\
        --from-file ${keys}/token-public.pem`),
  );
}

/**
 * Follows the pods, and returns a function that says how many were being replaced at once: from the deletion of one until
 * its successor is ready for the first time.
 */
function watchReplacements({ watch }: Kubernetes, namespace: string): () => number {
  const serving = new Map<string, boolean>();
  const wereReady = new Set<string>();
  let most = 0;
  watch<Pod>(`/api/v1/namespaces/${namespace}/pods`, ({ metadata, status }, isDeleted) => {
    const isReady = status.conditions?.some((one) => one.type === 'Ready' && one.status === 'True') === true;
    if (isReady) wereReady.add(metadata.uid);
    serving.set(metadata.name, wereReady.has(metadata.uid) && !isDeleted && metadata.deletionTimestamp === undefined);
    most = Math.max(most, [...serving.values()].filter((one) => !one).length);
  });
  return () => most;
}

test.skipIf(!canHaveLab(...kubernetesPrograms))(
  'the manifests and the chart make clusters, which are updated and scaled under load (needs root and Kubernetes; not in CI)',
  async () => {
    const kubernetes = await startKubernetes();
    const { machine } = kubernetes;
    const sh = (commands: string): Promise<string> => outputOf(kubernetes.shell(commands));
    const rolledOut = (): Promise<string> => sh('kubectl rollout status statefulset/conclave --timeout 8m');
    const pods = (): Promise<string> => sh('kubectl get pods --output name');

    await prepare(kubernetes, 'plain');
    await sh('kubectl apply -f deploy/kubernetes/conclave.yaml');
    await sh('kubectl apply --dry-run=server -f deploy/kubernetes/autoscaler.yaml');
    await sh('kubectl apply --dry-run=server --namespace default -f test/deploy/all-options.yaml');
    await rolledOut();
    const service = await sh('kubectl get service conclave --output jsonpath={.spec.clusterIP}');
    await sh('ip route add 10.96.0.0/24 dev eth0');
    const plain: StatusJson = JSON.parse(
      await outputOf(machine.conclave(`status --json --name plain --admin ${service}:8000`)),
    );
    expect(plain.nodes.map(({ name, status, machine: on }) => `${name} ${status} ${on}`)).toEqual(
      [0, 1, 2].map((number) => `conclave-${number} active host-1`),
    );
    await sh('kubectl delete -f deploy/kubernetes/conclave.yaml --cascade=foreground');

    await prepare(kubernetes, 'chart');
    const chart = 'conclave deploy/kubernetes/chart';
    const values =
      'image=conclave:local,keysSecret=conclave-keys,tlsSecret=conclave-tls,serviceType=NodePort,settings.CONCLAVE_AGENTS_MAX=6';
    await sh(`helm install ${chart} --set ${values}`);
    await rolledOut();
    const admin = `https://${machine.address}:${await sh('kubectl get service conclave -o jsonpath={.spec.ports[0].nodePort}')}`;
    const conclave = (words: string): Promise<string> =>
      outputOf(machine.conclave(`${words} --name chart --admin ${admin} --timeout 120`));
    const status = async (): Promise<StatusJson> => JSON.parse(await conclave('status --json'));
    const token = (await conclave('token')).trim();
    await conclave('deploy examples/trading --count 9');
    const before = await status();

    const endLoad = startLoad(
      admin,
      token,
      before.agents.map(({ id }) => id),
    );
    const mostOut = watchReplacements(kubernetes, 'chart');
    await sh(`helm upgrade ${chart} --reuse-values --set settings.CONCLAVE_LABELS=release=next`);
    await rolledOut();
    expect(await endLoad()).toBeGreaterThan(0);
    expect(mostOut()).toBe(1);
    const { nodes } = await status();
    expect(nodes).toMatchObject(before.nodes.map(({ id }) => ({ id, labels: { release: 'next' } })));
    const { events } = JSON.parse(await conclave('events --json')) as { events: { kind: string }[] };
    const kinds = events.map(({ kind }) => kind).filter((kind) => /^(drainDone|drainOverdue|memberDead)$/.test(kind));
    expect(kinds).toEqual(Array(3).fill('drainDone'));

    const evict = (name: string) => {
      const eviction = JSON.stringify({ apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } });
      return `echo '${eviction}' | kubectl create --raw /api/v1/namespaces/chart/pods/${name}/eviction -f -`;
    };
    await sh('kubectl wait poddisruptionbudget/conclave --for jsonpath={.status.disruptionsAllowed}=1');
    const second = await kubernetes.shell(`${evict('conclave-0')}\n${evict('conclave-1')}`);
    expect([second.out, second.err]).toEqual([
      expect.stringContaining('Success'),
      expect.stringContaining('disruption budget'),
    ]);
    const leaving = () => sh('kubectl get pods --output jsonpath={.items[*].metadata.deletionTimestamp}');
    await expect.poll(leaving, slowly).toBe('');
    await rolledOut();

    const waiting = async (): Promise<number> => {
      const answer = await fetch(`${admin}/api/v1/cluster/demand`, { headers: { authorization: `Bearer ${token}` } });
      return ((await answer.json()) as { agents_waiting_for_room: number }).agents_waiting_for_room;
    };
    const groups = `${machine.directory}/groups.yaml`;
    await sh(`echo 'groups: { extra: { type: trading, replicas: 12 } }' > ${groups}`);
    await conclave(`apply -f ${groups}`);
    await expect.poll(waiting, slowly).toBe(3);
    await sh('kubectl scale statefulset/conclave --replicas 4');
    await expect.poll(waiting, slowly).toBe(0);
    await conclave('scale extra 0 --yes');
    await sh('kubectl scale statefulset/conclave --replicas 3');
    await expect.poll(pods, slowly).not.toContain('conclave-3');
    expect((await status()).nodes.map((node) => node.status)).toEqual(['active', 'active', 'active', 'left']);
    await sh('helm uninstall conclave --cascade foreground --wait');
  },
);
