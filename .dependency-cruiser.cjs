// Which folder may import from which: imports point down the layers of docs/design/architecture.md only.
const ours = '^(bench|bin|consensus|docker|examples|node|scripts|sdk|sim|strategies|test|timeline|web)/';
const leaves = '^(consensus|strategies)/';
/** The node without its features. It runs without a host. */
const core = '^node/((lib|kernel|agents)/|node\\.ts$)';
const outerPart = '(cli|host|http)[./]';
/** The pure part of each feature. */
const modules = `^node/features/[^/]+/(?!${outerPart})`;
/** What every host may know. */
const pure = [leaves, core, modules, '^node/modules\\.ts$'];
const hostParts = '^node/(host/|config/|outgoing/|store/|features/[^/]+/host[./])';
const httpParts = '^node/(http/|features/[^/]+/http[./])';
const cliParts = '^node/(cli/|migrations/cli/|features/[^/]+/cli[./])';
/** Decide without a disk, so that the simulator runs them on its own disks. */
const recoveryDecisions = '^node/features/backup/host/recover/(advice|recovery-plan|survivor)\\.ts$';
/** The node and the command line read and write backups with the same code. */
const backupFormat = '^node/features/backup/host/file/';
/** All sides read numbers, files, frames, rows, names and invitations alike, and compare states and name losses alike. */
const sharedLib =
  '^node/lib/(file-text|framing|invitation-text|json|json-differences|loss-text|name-text|rows/(piece|rows)|site-invitation-text)\\.ts$';
const pureMigrations = '^node/migrations/[^/]+\\.ts$';
const readersOfStoredData = [
  '^node/(agents/requests/task-route|features/blobs/(shard|host/blob-runner))\\.ts$',
  '^node/kernel/log/(replicated-log|snapshots)\\.ts$',
  '/(hosting/flow-agent|survivor|opened-backup|invariants/snapshots)\\.ts$',
  '^node/(host/store/store|agents/replication/restored)\\.ts$',
  '^node/(kernel/model/requester|features/hub/(protocol|inbox))\\.ts$',
  '^node/features/(observability/module|backup/restore/cluster-restore-apply)\\.ts$',
];

/** All that the kernel imports of agents: files below node/kernel/, and what they may import below node/agents/. */
const kernelToAgents = {
  // The records of agents are part of the replicated state, and their commands part of the log.
  'state/(cluster-state|state-snapshot|command|apply|apply-once|member-apply)': '(model|registry)/',
  // Effects, events, views, drains and the hooks of modules carry data of agents.
  'interface/(context|effect|event|outbox|views)|model/(node-status|settings)|registry': 'model/',
  module: '(model/|services|replication/replication|requests/views)',
  // The status of the cluster lists its agents.
  'node-answers': 'operations/answers',
};

/** A feature may import the pure part of the features that it builds on, and of no other. */
const buildsOn = {
  backup: ['observability'],
  flows: ['blobs', 'observability'],
  gateway: ['sites'],
  sites: ['access', 'backup'],
};

/**
 * The layers inside a folder, in order: a file may import from its own layer and those before it. The files beside the
 * folders wire them together. `a|b` is one layer.
 */
const orders = {
  node: [
    'lib',
    'kernel/wire',
    'kernel/model|agents/model',
    'kernel/interface',
    'kernel/transfers',
    'kernel/state|agents/registry',
    'kernel/log',
    'agents/tasks',
    'agents/replication',
    'agents/hosting',
    'kernel/membership',
    'agents/placement',
    'agents/branches',
    'agents/controllers',
    'kernel/rpc|agents/requests',
  ],
  'node/features/flows': ['model', 'journal', 'hosting'],
  'node/http': ['json', 'streams', 'routes'],
  'node/cli': [
    'local-cluster',
    'output',
    'client',
    'rolling',
    'packaging',
    'library',
    'options',
    'top',
    'verify',
    'commands',
  ],
  'node/host': [
    'runner',
    'confinement',
    'agent-api',
    'json-rpc',
    'containers',
    'network',
    'processes',
    'store',
    'join',
    'keys',
    'threads',
    'worker-process',
  ],
  timeline: ['model', 'chart'],
  web: ['client', 'parts', 'time', 'agents', 'runs', 'sites', 'what-if', 'cluster', 'api-document'],
  sim: ['engine', 'world', 'faults', 'invariants', 'harness', 'workloads', 'marks', 'consensus', 'run', 'report'],
};

const orderRules = Object.entries(orders).flatMap(([folder, layers]) =>
  layers.map((layer, at) => ({
    name: 'folders-know-those-before',
    comment: `The order in ${folder}/: ${layers.join(', ')}.`,
    from: { path: `^${folder}/(${layer})/` },
    to: { path: `^${folder}/(${[...layers.slice(at + 1).map((above) => `(${above})/`), '[^/]+\\.tsx?$'].join('|')})` },
  })),
);

/** Of our own code, the files in `from` may import only what `allowed` matches. */
const only = (name, comment, from, allowed) => ({
  name,
  comment,
  from: typeof from === 'string' ? { path: from } : from,
  to: { path: ours, pathNot: allowed },
});

const never = (name, comment, from, to) => ({ name, comment, from, to });

const featureRules = require('node:fs')
  .readdirSync(`${__dirname}/node/features`)
  .map((feature) =>
    only(
      'modules-know-kernel-only',
      'The pure part of a feature knows no host, none of its own outer parts, and only the features in `buildsOn`.',
      `^node/features/${feature}/(?!${outerPart})`,
      [
        leaves,
        core,
        pureMigrations,
        `^node/features/(${[feature, ...(buildsOn[feature] ?? [])].join('|')})/(?!${outerPart})`,
      ],
    ),
  );

const kernelFile = (pattern) => `^node/kernel/(${pattern})\\.ts$`;
const agentsComment = 'Agents build on the kernel. `kernelToAgents` lists the imports in the other direction.';
const kernelRules = [
  never(
    'kernel-knows-no-agents',
    agentsComment,
    { path: '^node/kernel/', pathNot: Object.keys(kernelToAgents).map(kernelFile) },
    { path: '^node/agents/' },
  ),
  ...Object.entries(kernelToAgents).map(([from, to]) =>
    never(
      'kernel-knows-no-agents',
      agentsComment,
      { path: kernelFile(from) },
      { path: '^node/agents/', pathNot: `^node/agents/${to}` },
    ),
  ),
];

const rules = [
  ...orderRules,
  ...featureRules,
  ...kernelRules,
  never('no-cycle', 'The part that two files need of each other belongs in a third.', {}, { circular: true }),
  never('nothing-missing', 'No rule can judge an import that is not resolved.', {}, { couldNotResolve: true }),
  only('leaves-know-nobody', 'Libraries that a stranger could lift out.', leaves, ['^$1/']),
  only('core-knows-leaves-only', 'The kernel and agents know no feature: the host gives them the modules.', core, [
    leaves,
    core,
    pureMigrations,
  ]),
  only('list-has-modules-only', '', '^node/modules\\.ts$', [core, '^node/features/[^/]+/module\\.ts$']),
  never(
    'pure-without-builtins',
    'I/O, time and randomness come in as events.',
    { path: pure },
    { dependencyTypes: ['core'] },
  ),
  never('leaves-without-packages', '', { path: leaves }, { path: '(^|/)node_modules/' }),
  never(
    'core-with-pure-packages',
    'Codecs and schemas only.',
    { path: [core, '^node/features/[^/]+/(?!(cli|host|http)[./])'] },
    { path: '(^|/)node_modules/', pathNot: '(^|/)node_modules/(pbf|typebox)/' },
  ),
  never(
    'only-readers-know-migrations',
    'What an earlier release stored is converted where it is read. All other code knows only the present formats.',
    { pathNot: ['^(node/migrations|test)/', cliParts, ...readersOfStoredData] },
    { path: '^node/migrations/' },
  ),
  only('migrations-are-pure', 'The log applies them, also in the simulator.', pureMigrations, [
    ...pure,
    pureMigrations,
  ]),
  only('host-knows-no-other-host', 'The host, the API and the simulator do not know each other.', hostParts, [
    ...pure,
    hostParts,
    pureMigrations,
    '^sdk/flow/',
    '^docker/engine-api\\.ts$',
  ]),
  only('config-knows-no-host', 'Settings are read before anything of a host exists.', '^node/config/', [
    leaves,
    core,
    '^node/config/',
  ]),
  only('backup-format-knows-no-host', '', backupFormat, [core, modules, backupFormat, '^node/outgoing/']),
  only('routes-know-no-other-host', '', httpParts, [...pure, httpParts, '^(node/store|sdk/flow)/']),
  never(
    'server-knows-no-feature',
    'Only the list of routes names features. Each adds its own services to `Api` and `HostServices`.',
    { path: '^node/http/', pathNot: '^node/http/routes/all-routes\\.ts$' },
    { path: '^node/features/' },
  ),
  only('simulator-knows-no-other-host', '', '^sim/', [
    ...pure,
    pureMigrations,
    recoveryDecisions,
    '^(sim|node/store|sdk/flow|timeline)/',
  ]),
  only('recovery-decides-without-disk', '', recoveryDecisions, [...pure, pureMigrations, recoveryDecisions]),
  only('store-knows-core-only', 'The host and the simulator check records with the same code.', '^node/store/', [
    core,
    '^node/store/',
  ]),
  never('store-without-disk', '', { path: '^node/store/' }, { dependencyTypes: ['core'], pathNot: '^(node:)?zlib$' }),
  only('main-stays-inside', '', '^node/(main|live-node)\\.ts$', [
    ...pure,
    hostParts,
    httpParts,
    '^node/(start/|live-node\\.ts$)',
  ]),
  never(
    'live-node-knows-no-recovery',
    '',
    { path: [hostParts, httpParts], pathNot: '^node/features/backup/host/recover/' },
    { path: '^node/features/backup/host/recover/' },
  ),
  only('outgoing-knows-lib-only', '', '^node/outgoing/', ['^node/(outgoing|lib)/']),
  only('start-stands-alone', 'The loader is compiled anew at each start.', '^node/start/', ['^node/start/']),
  never('nobody-knows-main', '', { pathNot: '^test/' }, { path: '^node/main\\.ts$' }),
  only('outside-stays-outside', 'docker/ and web/ speak to a node over Docker and HTTP.', '^(docker|web)/', [
    core,
    modules,
    httpParts,
    '^($1|node/outgoing|sdk/client|timeline)/',
  ]),
  only('cli-stays-outside', '', cliParts, [
    ...pure,
    cliParts,
    httpParts,
    '^(docker|node/features/backup/host/(file|recover)|sdk|sim)/',
    '^node/features/backup/host/opened-backup\\.ts$',
  ]),
  never(
    'outside-takes-types-only',
    'The command line and the page stay small. They share a part of node/lib/ and the texts of settings with the node.',
    { path: ['^(docker|web)/', cliParts, backupFormat] },
    {
      path: [
        core,
        '^node/(features/[^/]+/(?!(cli|host|http)[./])|modules\\.ts$|features/backup/host/(recover/|opened-backup))',
        '^sim/',
        httpParts,
      ],
      pathNot: [sharedLib, '^node/features/(gateway/settings\\.ts$|flows/model/|blobs/protocol\\.ts$)'],
      dependencyTypesNot: ['type-only'],
    },
  ),
  never(
    'sdk-takes-types-only',
    'What users import has nothing of the node in it.',
    { path: '^sdk/' },
    { path: ours, pathNot: '^sdk/', dependencyTypesNot: ['type-only'] },
  ),
  never(
    'examples-take-types-only',
    'An example is code that a user copies: it runs by itself, or with `conclave/flow`.',
    { path: '^examples/' },
    { path: ours, pathNot: '^(examples/|sdk/flow/flow\\.ts$)', dependencyTypesNot: ['type-only'] },
  ),
  never(
    'timeline-knows-nobody',
    'One component for the report and the page.',
    { path: '^timeline/' },
    { pathNot: '^timeline/' },
  ),
  never(
    'timeline-in-browsers-only',
    '',
    { path: '^(docker|node|sim)/', pathNot: '^sim/report/' },
    { path: '^timeline/' },
  ),
  never(
    'product-without-tests',
    '',
    { path: '^(consensus|docker|examples|node|sim|strategies|web)/' },
    { path: '^(bench|scripts|test)/' },
  ),
];

module.exports = {
  forbidden: rules.map((rule) => ({ ...rule, severity: 'error' })),
  options: {
    // Types count as well. Needs the TypeScript 6 that `typescript` is an alias of.
    tsPreCompilationDeps: true,
    tsConfig: { fileName: `${__dirname}/tsconfig.json` },
    // Newer than the tool's own list.
    builtInModules: { add: ['node:ffi', 'ffi'] },
    doNotFollow: { path: '(^|/)node_modules/' },
    exclude: { path: '(^|/)dist/' },
    enhancedResolveOptions: {
      extensions: ['.ts', '.tsx', '.js', '.mjs', '.cjs', '.json', '.d.ts'],
      conditionNames: ['import', 'node', 'default', 'types'],
      exportsFields: ['exports'],
    },
  },
};
