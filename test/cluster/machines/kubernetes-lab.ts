import { spawn } from 'node:child_process';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, onTestFinished } from 'vitest';
import { DnsServer } from '../../dns-server.ts';
import { type Machine, openLab, outputOf, pollOptions, type Ran } from './lab.ts';

export const kubernetesPrograms = [
  ...[
    'etcd',
    'kube-apiserver',
    'kube-controller-manager',
    'kube-scheduler',
    'kube-proxy',
    'kubelet',
    'kubectl',
    'helm',
  ],
  ...['containerd', 'ctr', '/usr/lib/cni/bridge'],
];
const podNetwork = '10.244.0.0/24';
const volumesCount = 8;
/** A kubelet would write these settings of the whole kernel, so it is shown files in their place. */
const tunables = {
  'vm/overcommit_memory': 1,
  'vm/panic_on_oom': 0,
  'kernel/panic': 10,
  'kernel/panic_on_oops': 1,
  'kernel/keys/root_maxkeys': 1_000_000,
  'kernel/keys/root_maxbytes': 25_000_000,
};

/** Runs in namespaces of its own for mounts and processes, so that all of it ends with the first process. */
const scriptOf = ({ address, name }: Machine): string => `
for directory in /run /var/lib /var/log; do mount -t tmpfs none $directory; done
${Object.entries(tunables)
  .map(([path, value], at) => `echo ${value} > /run/tunable-${at}; mount --bind /run/tunable-${at} /proc/sys/${path}`)
  .join('\n')}
mount --make-rshared /
start() { "$@" > "$1.log" 2>&1 & }
start containerd --config containerd.toml
start etcd --data-dir /var/lib/etcd
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address ${address} \\
  --endpoint-reconciler-type none --cert-dir certificates --token-auth-file tokens.csv --authorization-mode RBAC \\
  --service-account-issuer https://lab --service-account-key-file accounts.pem --service-account-signing-key-file accounts.pem \\
  --service-cluster-ip-range 10.96.0.0/24 --kubelet-preferred-address-types InternalIP
until kubectl get --raw /readyz > /dev/null 2>&1; do sleep 1; done
ctr --namespace k8s.io images import images.tar > import.log 2>&1
start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0
start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
start kube-proxy --kubeconfig kubeconfig --hostname-override ${name} --conntrack-max-per-core 0 --masquerade-all
start kubelet --kubeconfig kubeconfig --config kubelet.json --hostname-override ${name} --node-ip ${address}
wait`;

function filesOf(directory: string, dnsAddress: string): Record<string, string | object> {
  const token = randomUUID();
  const ipam = { type: 'host-local', subnet: podNetwork };
  return {
    'tokens.csv': `${token},admin,admin,system:masters\n`,
    'accounts.pem': generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({
      type: 'sec1',
      format: 'pem',
    }),
    kubeconfig: {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [{ name: 'lab', cluster: { server: 'https://127.0.0.1:6443', 'insecure-skip-tls-verify': true } }],
      users: [{ name: 'lab', user: { token } }],
      contexts: [{ name: 'lab', context: { cluster: 'lab', user: 'lab' } }],
      'current-context': 'lab',
    },
    'kubelet.json': {
      apiVersion: 'kubelet.config.k8s.io/v1beta1',
      kind: 'KubeletConfiguration',
      authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
      authorization: { mode: 'AlwaysAllow' },
      cgroupsPerQOS: false,
      enforceNodeAllocatable: [],
      protectKernelDefaults: true,
      failSwapOn: false,
      evictionHard: { 'memory.available': '1Mi' },
      imageGCHighThresholdPercent: 100,
      clusterDNS: [dnsAddress],
      clusterDomain: 'cluster.local',
      resolvConf: '',
    },
    'cni/network.conf': {
      cniVersion: '0.4.0',
      name: 'pods',
      type: 'bridge',
      isDefaultGateway: true,
      ipMasq: true,
      hairpinMode: true,
      ipam,
    },
    'containerd.toml': `version = 2
root = "${directory}/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/pause:local"
restrict_oom_score_adj = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "${directory}/cni" }
`,
  };
}

const volumeOf = (path: string, at: number) => ({
  apiVersion: 'v1',
  kind: 'PersistentVolume',
  metadata: { name: `volume-${at}` },
  spec: {
    capacity: { storage: '10Gi' },
    accessModes: ['ReadWriteOnce'],
    local: { path },
    nodeAffinity: {
      required: { nodeSelectorTerms: [{ matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'Exists' }] }] },
    },
  },
});

export interface Kubernetes {
  machine: Machine;
  /** Runs shell commands that have `kubectl` and `helm` pointed at the cluster. */
  shell(commands: string): Promise<Ran>;
  /** Calls back with each version of the objects at a path of the API, until the end of the test. */
  watch<T>(path: string, onChange: (object: T, isDeleted: boolean) => void): void;
}

interface EndpointSlice {
  metadata: { namespace: string; labels: Record<string, string> };
  endpoints: { addresses: string[]; hostname?: string; conditions: { ready: boolean } }[] | null;
}

/** Serves the names of headless services as a cluster's DNS does: only those of ready endpoints. */
function serveNames(dns: DnsServer, { watch }: Kubernetes): void {
  watch<EndpointSlice>('/apis/discovery.k8s.io/v1/endpointslices', ({ metadata, endpoints }) => {
    const service = `${metadata.labels['kubernetes.io/service-name']}.${metadata.namespace}.svc.cluster.local`;
    for (const name of dns.addresses.keys()) if (name.endsWith(`.${service}`)) dns.addresses.delete(name);
    const ready = (endpoints ?? []).filter(({ conditions }) => conditions.ready);
    dns.addresses.set(
      service,
      ready.flatMap(({ addresses }) => addresses),
    );
    for (const { hostname, addresses } of ready) dns.addresses.set(`${hostname}.${service}`, addresses);
  });
}

/** Starts Kubernetes with one node on a machine of the lab. It has the image `conclave:local`, and local volumes. */
export async function startKubernetes(): Promise<Kubernetes> {
  const { machines, ownAddress } = await openLab(1);
  const [machine] = machines as [Machine];
  const directory = join(machine.directory, 'kubernetes');
  await mkdir(join(directory, 'cni'), { recursive: true });
  for (const [name, content] of Object.entries(filesOf(directory, ownAddress)))
    await writeFile(join(directory, name), typeof content === 'string' ? content : JSON.stringify(content), {
      mode: 0o600,
    });
  const variables = { KUBECONFIG: join(directory, 'kubeconfig') };
  const shell = (commands: string): Promise<Ran> => machine.shell(commands, variables);

  await machine.boot();
  await outputOf(machine.conclave('image conclave:local --pull never'));
  const pause = 'FROM conclave:local\\nENTRYPOINT ["/usr/local/bin/node", "-e", "setInterval(() => {}, 1e9)"]';
  await outputOf(shell(`printf '${pause}' | DOCKER_BUILDKIT=0 docker build -t pause:local -`));
  await outputOf(shell(`docker save -o ${directory}/images.tar conclave:local pause:local`));
  await machine.shutDown();
  await outputOf(shell('iptables --policy FORWARD ACCEPT'));

  const background = (words: string[]) => {
    const [program = '', ...args] = [...machine.enter, ...words];
    const env = { PATH: process.env.PATH, HOME: machine.directory, ...variables };
    const child = spawn(program, args, { cwd: directory, env, stdio: ['ignore', 'pipe', 'inherit'] });
    const ended = once(child, 'close');
    onTestFinished(async () => void (child.kill('SIGKILL') && (await ended)));
    return child;
  };
  background(['unshare', '--mount', '--pid', '--mount-proc', '--kill-child', 'sh', '-ec', scriptOf(machine)]);
  await expect
    .poll(async () => (await shell('kubectl get nodes')).out, { ...pollOptions, interval: 2_000 })
    .toMatch(/ Ready/);

  const paths = Array.from({ length: volumesCount }, (_, at) => join(directory, `volume-${at}`));
  for (const path of paths) await mkdir(path);
  const volumes = { apiVersion: 'v1', kind: 'List', items: paths.map(volumeOf) };
  await outputOf(shell(`echo '${JSON.stringify(volumes)}' | kubectl apply -f -`));
  const watch: Kubernetes['watch'] = (path, onChange) => {
    // An API server ends a watch whenever it likes. The next one begins with the present objects.
    const again = `while true; do kubectl get --raw '${path}?watch=true'; sleep 1; done`;
    const { stdout } = background(['unshare', '--pid', '--kill-child', 'sh', '-c', again]);
    createInterface(stdout).on('line', (line) => {
      const { type, object } = JSON.parse(line);
      if (type !== 'ERROR') onChange(object, type === 'DELETED');
    });
  };
  const kubernetes = { machine, shell, watch };
  serveNames(await DnsServer.start(ownAddress, 53), kubernetes);
  return kubernetes;
}
