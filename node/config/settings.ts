// The settings of the node itself. A feature declares its own in the `settings` of its host part.
import { timeoutProfileNames } from '../kernel/model/settings.ts';
import * as forms from './forms.ts';
import { anyText, choice, defineSection, onOrOff, setting } from './setting.ts';

/** The time after which a container engine kills a container. */
export const stopTimeoutSDefault = 10;

export const processSettings = defineSection('Node', {
  dataDirectory: setting.required({
    variable: 'CONCLAVE_DATA',
    form: forms.directory,
    example: '/data',
    description: 'The directory in which the node keeps its identity and its store.',
  }),
  name: setting.optional({
    variable: 'CONCLAVE_NAME',
    form: forms.nodeName,
    example: 'node-1',
    otherwise: 'the hostname',
    description: 'The name of the node.',
  }),
  stopTimeoutS: setting.wholeNumber({
    variable: 'CONCLAVE_STOP_TIMEOUT',
    min: stopTimeoutSDefault,
    max: 86_400,
    default: stopTimeoutSDefault,
    description:
      "The seconds within which a node stops; give all nodes the same, as the leader's value limits a drain.",
  }),
  diskReserveMb: setting.wholeNumber({
    variable: 'CONCLAVE_DISK_RESERVE_MB',
    min: 1,
    max: 1_000_000_000,
    default: 1_000,
    description:
      'New work is refused while less than this, or than a quarter of a small disk, is free under the data directory.',
  }),
  onDamage: setting.oneOf({
    variable: 'CONCLAVE_ON_DAMAGE',
    values: ['rejoin', 'stop'],
    default: 'rejoin',
    description: 'Whether a node with a damaged store rejoins as a new member, or stops and changes nothing.',
  }),
  onFailure: setting.withDefault({
    variable: 'CONCLAVE_ON_FAILURE',
    form: choice(['exit', 'hold']),
    default: 'exit',
    example: 'hold',
    description:
      "With `hold`, a node whose failure cannot heal waits instead of looping under Docker's restart policy.",
  }),
  logLevel: setting.oneOf({
    variable: 'CONCLAVE_LOG_LEVEL',
    values: ['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent'],
    default: 'info',
    description: 'The lowest level of the log, which is JSON lines on standard output.',
  }),
  logFile: setting.optional({
    variable: 'CONCLAVE_LOG_FILE',
    form: forms.file,
    example: '/var/log/conclave.log',
    isVerbatim: true,
    description: 'The file that standard output is appended to, so that the node can rotate it at 10 MB.',
  }),
});

export const clusterSettings = defineSection('Cluster', {
  listen: setting.list({
    variable: 'CONCLAVE_LISTEN',
    form: forms.listenAddress,
    default: '/ip4/0.0.0.0/tcp/7000',
    example: '/ip4/0.0.0.0/tcp/7000',
    description: 'The addresses on which the node listens for other nodes.',
  }),
  announce: setting.list({
    variable: 'CONCLAVE_ANNOUNCE',
    form: forms.announcedAddress,
    example: '/ip4/10.0.0.7/tcp/7000',
    otherwise: 'the addresses listened on',
    description: 'The addresses under which every other node can reach this one, in the order in which they are tried.',
  }),
  join: setting.list({
    variable: 'CONCLAVE_JOIN',
    form: forms.joinAddress,
    example: 'node-1:7000',
    description: 'Other nodes, of which a new node needs at least one; a DNS name may stand for all of them.',
  }),
  dnsServers: setting.list({
    variable: 'CONCLAVE_DNS_SERVERS',
    form: forms.dnsServer,
    example: '127.0.0.1:8600',
    otherwise: "the system's resolver",
    description: 'The servers that resolve the names of nodes.',
  }),
  expect: setting.wholeNumber({
    variable: 'CONCLAVE_EXPECT',
    min: 0,
    max: 1_000,
    default: 0,
    description: 'The number of founders that a new cluster waits for, the same on each; with 0 the node only joins.',
  }),
  founders: setting.list({
    variable: 'CONCLAVE_FOUNDERS',
    form: { ...forms.nodeName, type: 'names' },
    example: 'conclave-0,conclave-1,conclave-2',
    description: 'The names of the founders, in place of `CONCLAVE_EXPECT`; a node with another name only joins.',
  }),
  growsTo: setting.wholeNumber({
    variable: 'CONCLAVE_GROWS_TO',
    min: 0,
    max: 5_000,
    default: 0,
    description:
      'The size that the cluster is about to reach, if above 8, so that the leader admits new nodes together.',
  }),
  voters: setting.wholeNumber({
    variable: 'CONCLAVE_VOTERS',
    min: 3,
    max: 7,
    default: 5,
    description: "The number of voters, which should be odd; the leader's value counts.",
  }),
  timeoutProfile: setting.oneOf({
    variable: 'CONCLAVE_TIMEOUTS',
    values: timeoutProfileNames,
    default: 'lan',
    description: 'The timeout profile of a cluster that has none yet; `conclave timeouts` changes it later.',
  }),
  leaseReads: setting.toggle({
    variable: 'CONCLAVE_LEASE_READS',
    description:
      'Lets the leader answer linearizable reads alone once a quorum has it on, which is safe only if no machine is ever suspended and clocks differ in speed by at most 10%.',
  }),
});

export const keySettings = defineSection('Keys', {
  networkKeyFile: setting.optional({
    variable: 'CONCLAVE_NETWORK_KEY_FILE',
    form: forms.file,
    example: '/secrets/network.key',
    isVerbatim: true,
    description: 'The pre-shared network key, without which `CONCLAVE_LISTEN` must be on loopback.',
  }),
  joinKeyFile: setting.optional({
    variable: 'CONCLAVE_JOIN_KEY_FILE',
    form: forms.file,
    example: '/secrets/join.key',
    description: 'The join key, with which a new node founds or joins a cluster.',
  }),
  tokenPublicKeyFile: setting.optional({
    variable: 'CONCLAVE_TOKEN_PUBLIC_KEY_FILE',
    form: forms.file,
    example: '/secrets/token-public.pem',
    otherwise: 'required without an invitation',
    description: 'The Ed25519 public key in PEM that verifies tokens.',
  }),
  invitationFile: setting.optional({
    variable: 'CONCLAVE_INVITATION_FILE',
    form: forms.file,
    example: '/run/secrets/invitation',
    description: 'An invitation, in place of the three key files and `CONCLAVE_JOIN`.',
  }),
});

export const apiSettings = defineSection('HTTP API', {
  adminHost: setting.withDefault({
    variable: 'CONCLAVE_ADMIN_HOST',
    form: anyText('address'),
    default: '127.0.0.1',
    example: '0.0.0.0',
    description: 'The address that the API is bound to.',
  }),
  adminPort: setting.wholeNumber({
    variable: 'CONCLAVE_ADMIN_PORT',
    min: 0,
    max: 65_535,
    default: 8000,
    description: 'The port of the API.',
  }),
  adminUrl: setting.optional({
    variable: 'CONCLAVE_ADMIN_URL',
    form: anyText('URL'),
    example: 'https://node-1.example.org:8000',
    otherwise: 'the port on `127.0.0.1`',
    description: 'The address of the API as users reach it.',
  }),
  publishedOn: setting.optional({
    variable: 'CONCLAVE_ADMIN_PUBLISHED_ON',
    form: anyText('address'),
    example: '127.0.0.1',
    otherwise: 'the bound address',
    description: "In a container, the address on which the API's port is published; on loopback it needs no HTTPS.",
  }),
  https: setting.optional({
    variable: 'CONCLAVE_HTTPS',
    form: onOrOff,
    example: 'on',
    otherwise: '`on` beyond loopback',
    description: 'Whether the API uses HTTPS, with a self-signed certificate unless you give one.',
  }),
  certificateFile: setting.optional({
    variable: 'CONCLAVE_TLS_CERT_FILE',
    form: forms.file,
    example: '/etc/conclave/fullchain.pem',
    description: 'Your certificate chain in PEM, which turns HTTPS on.',
  }),
  keyFile: setting.optional({
    variable: 'CONCLAVE_TLS_KEY_FILE',
    form: forms.file,
    example: '/etc/conclave/privkey.pem',
    description: 'The private key of that certificate in PEM.',
  }),
  allowsPlain: setting.withDefault({
    variable: 'CONCLAVE_UNSAFE_PLAIN_HTTP',
    form: onOrOff,
    default: 'off',
    example: 'on',
    description: 'Serves plain HTTP even beyond loopback, so that tokens cross the network in clear text.',
  }),
  corsOrigins: setting.list({
    variable: 'CONCLAVE_CORS_ORIGINS',
    form: forms.origin,
    example: 'https://desk.example.com',
    description: 'The web pages that may use the API from a browser.',
  }),
});

export const placementSettings = defineSection('Placement', {
  site: setting.withDefault({
    variable: 'CONCLAVE_SITE',
    form: forms.freeName,
    default: 'default',
    example: 'eu-west',
    description: 'The failure domain, such as a zone; replicas go to different sites first.',
  }),
  machine: setting.optional({
    variable: 'CONCLAVE_MACHINE',
    form: forms.freeName,
    example: 'rack-7',
    otherwise: "the machine's boot id",
    description: 'Nodes of a site with the same value fail together, so replicas go to different machines.',
  }),
  capabilities: setting.list({
    variable: 'CONCLAVE_CAPABILITIES',
    form: { ...forms.freeName, type: '`name` or `name=version`' },
    example: 'gpu,cuda=12.4',
    description: 'The capabilities of the node, which agents can require.',
  }),
  agentsMax: setting.wholeNumber({
    variable: 'CONCLAVE_AGENTS_MAX',
    min: 1,
    max: 100_000,
    default: 1_000,
    description: 'The largest number of agents on the node.',
  }),
  resources: setting.list({
    variable: 'CONCLAVE_RESOURCES',
    form: forms.resource,
    example: 'cpu=3.5,memory=8000,licence=2',
    otherwise: 'those of the machine or container',
    description: 'The resources for agents: `cpu` in cores, `memory` in MB, and any other as a count.',
  }),
  labels: setting.list({
    variable: 'CONCLAVE_LABELS',
    form: forms.label,
    max: [64, 'parts'],
    example: 'disk=ssd,rack=7',
    description: 'The labels that the constraints of agents select.',
  }),
  taints: setting.list({
    variable: 'CONCLAVE_TAINTS',
    form: forms.label,
    max: [32, 'parts'],
    example: 'gpu=only',
    description: 'Only agents that tolerate these taints are placed on the node.',
  }),
  dedicated: setting.list({
    variable: 'CONCLAVE_DEDICATED',
    form: forms.agentType,
    max: [64, 'parts'],
    example: 'trading',
    description: 'The only agent types that the node accepts.',
  }),
  strategiesDirectory: setting.optional({
    variable: 'CONCLAVE_STRATEGIES',
    form: forms.directory,
    example: '/etc/conclave/strategies',
    description: 'Your own placement strategies, one in each `.mjs` file.',
  }),
});

export const agentSettings = defineSection('Agents', {
  agentVariablesFile: setting.optional({
    variable: 'CONCLAVE_AGENT_ENV_FILE',
    form: forms.file,
    example: '/etc/conclave/agents.env',
    description: 'The environment of `worker` and `process` agents, as lines `NAME=value` that are read at the start.',
  }),
  grants: setting.list({
    variable: 'CONCLAVE_GRANTS',
    form: forms.grant,
    example: 'research=/srv/papers,reports=/srv/out:rw',
    description: 'The paths that confined code may read, or with `:rw` write; the type `*` is every type.',
  }),
  isUnconfined: setting.toggle({
    variable: 'CONCLAVE_UNSAFE_UNCONFINED',
    description: "Gives agents and flows all rights of the node's user, so that they can read its keys.",
  }),
  interpreters: setting.list({
    variable: 'CONCLAVE_INTERPRETERS',
    form: forms.interpreter,
    max: [16, 'programs'],
    example: 'python3=/usr/bin/python3',
    description: 'The binaries that may run `process` agents; each adds the capability `interpreter:<name>`.',
  }),
  socketPath: setting.optional({
    variable: 'CONCLAVE_CONTAINERS',
    form: forms.socketPath,
    example: '/var/run/docker.sock',
    isVerbatim: true,
    description: 'The socket of a Docker engine (20.10 or later) for `container` agents, which amounts to root access.',
  }),
  images: setting.list({
    variable: 'CONCLAVE_CONTAINER_IMAGES',
    form: forms.image,
    max: [16, 'images'],
    example: 'conversation-agent:1',
    description: 'The images that may run, which the node never pulls; each adds the capability `container:<image>`.',
  }),
  owner: setting.optional({
    variable: 'CONCLAVE_CONTAINER_OWNER',
    form: forms.containerOwner,
    example: 'conclave/node-1',
    description:
      "The label `conclave.owner` of the node's containers, unique on the engine, which outlasts a new node id.",
  }),
  typesDirectory: setting.optional({
    variable: 'CONCLAVE_TYPES',
    form: forms.directory,
    example: '/app/agents',
    isVerbatim: true,
    description: 'Agent types that come with the release, each used only if the cluster has no type of its name.',
  }),
});

/** `node/outgoing/` and the clients that use it read these. */
export const outgoingSettings = defineSection('Outgoing connections', {
  httpsProxy: setting.unchecked({
    variable: 'HTTPS_PROXY',
    type: 'URL',
    description:
      'The proxy for model providers, S3 stores and webhooks with an `https` URL, and for the links of sites.',
  }),
  httpProxy: setting.unchecked({
    variable: 'HTTP_PROXY',
    type: 'URL',
    description: 'The proxy for model providers, S3 stores and webhooks with an `http` URL.',
  }),
  noProxy: setting.unchecked({
    variable: 'NO_PROXY',
    type: 'list of domains, addresses and networks',
    description: 'What the node reaches without a proxy, as it does loopback.',
  }),
  siteProxy: setting.unchecked({
    variable: 'CONCLAVE_SITE_PROXY',
    type: 'URL or `off`',
    description: 'The proxy for the links of sites, in place of `HTTPS_PROXY`.',
  }),
  proxyFile: setting.unchecked({
    variable: 'CONCLAVE_SITE_PROXY_FILE',
    type: 'file',
    description: 'The four variables of proxies as lines `NAME=value`, for a URL with a password.',
  }),
  extraCas: setting.unchecked({
    variable: 'NODE_EXTRA_CA_CERTS',
    type: 'file',
    description: 'Further certificate authorities that the node trusts.',
  }),
  region: setting.unchecked({
    variable: 'AWS_REGION',
    type: 'name',
    default: 'us-east-1',
    description: 'The region of an S3 store whose URL names none.',
  }),
  defaultRegion: setting.unchecked({
    variable: 'AWS_DEFAULT_REGION',
    type: 'name',
    description: 'The region that applies if `AWS_REGION` is not set.',
  }),
  inContainer: setting.unchecked({
    variable: 'CONCLAVE_IN_CONTAINER',
    type: '`off`, `on`',
    default: 'off',
    description: "With `on`, as in the image, a link or proxy on loopback is also tried at the container's machine.",
  }),
});

/** In the order of the reference. */
export const nodeSections = [
  processSettings,
  clusterSettings,
  keySettings,
  apiSettings,
  placementSettings,
  agentSettings,
  outgoingSettings,
];
