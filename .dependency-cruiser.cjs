// Which folder may import from which: imports point down in the picture of docs/architecture.md, never sideways or up.
const ours = '^(bench|bin|consensus|docker|examples|node|scripts|sdk|sim|strategies|test|timeline|web)/';
const recoveryDecisions = '^node/recover/(advice|recovery-plan|survivor)\\.ts$';
const pureMigrations = '^node/migrations/(log|log-rules|snapshots|store)\\.ts$';
const readersOfStoredData = [
  '^node/core/log/(decisions|installation)\\.ts$',
  '^node/flows/(journal/journal|hosting/flow-agent)\\.ts$',
  '^node/recover/survivor\\.ts$',
  '^node/restore/opened-backup\\.ts$',
  '^node/runtime/store/store\\.ts$',
  '^sim/checkers/anytime/whole-snapshot\\.ts$',
];

/** Files that run without a host: the kernel, the pure part of each feature, and their list. */
const kernel = '^node/(core|kernel)/';
const outerParts = '^node/features/[^/]+/(cli|host|http)(\\.ts$|/)';
const featureModules = { path: '^node/features/', pathNot: outerParts };
const cliParts = '^node/(cli/|migrations/cli/|features/[^/]+/cli[./])';
const hostParts = '^node/(runtime/|host/|features/[^/]+/host[./])';
const httpParts = '^node/(api/|http/|features/[^/]+/http[./])';
/** What every host of the core may know. */
const pure = '^node/(kernel/|modules\\.ts$|features/[^/]+/(?!(cli|host|http)[./]))';

/** The folders inside a larger one, in order: a file may import from its own folder and those before it. */
const orders = {
  'node/core': [
    'primitives',
    'wire',
    'model',
    'hub',
    'interface',
    'state-machine',
    'log',
    'tasks',
    'replication',
    'hosting',
    'membership',
    'placement',
    'branches',
    'controllers',
    'backup',
    'requests',
  ],
  'node/flows': ['model', 'blobs', 'journal', 'hosting', 'service'],
  'node/api': ['json', 'streams', 'metrics', 'routes', 'protocols'],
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
  'node/runtime': [
    'metrics',
    'runner',
    'confinement',
    'registrants',
    'agent-api',
    'json-rpc',
    'remote',
    'containers',
    'discovery',
    'network',
    'processes',
    'store',
    'join',
    'keys',
    'threads',
    'tracing',
    'worker-process',
    'backup',
    'node-code',
    'blobs',
    'flows',
  ],
  timeline: ['model', 'chart'],
  web: ['client', 'parts', 'time', 'agents', 'runs', 'sites', 'what-if', 'cluster', 'api-document'],
  sim: [
    'engine',
    'realm',
    'agents',
    'world',
    'oracle',
    'clients',
    'faults',
    'checkers',
    'marks',
    'flows',
    'consensus',
    'sites',
    'run',
    'report',
  ],
};

const orderRules = Object.entries(orders).flatMap(([folder, names]) =>
  names.map((name, at) => ({
    name: 'folders-know-those-before',
    comment: `The order in ${folder}/: ${names.join(', ')}; files beside these folders wire them together.`,
    severity: 'error',
    from: { path: `^${folder}/${name}/` },
    to: { path: `^${folder}/(${[...names.slice(at + 1).map((above) => `${above}/`), '[^/]+\\.tsx?$'].join('|')})` },
  })),
);

module.exports = {
  forbidden: [
    ...orderRules,
    {
      name: 'no-cycle',
      comment: 'Files that need each other do one job, or the part that both need belongs in a third.',
      severity: 'error',
      from: {},
      to: { circular: true },
    },
    {
      name: 'nothing-missing',
      comment: 'An import that cannot be resolved is one that no rule here can judge.',
      severity: 'error',
      from: {},
      to: { couldNotResolve: true },
    },
    {
      name: 'leaves-know-nobody',
      comment: 'consensus/ and strategies/ are libraries that a stranger could lift out.',
      severity: 'error',
      from: { path: '^(consensus|strategies)/' },
      to: { path: ours, pathNot: '^$1/' },
    },
    {
      name: 'timeline-knows-nobody',
      comment: 'The report of the simulator and the page show the same component, which runs in a browser.',
      severity: 'error',
      from: { path: '^timeline/' },
      to: { pathNot: '^timeline/' },
    },
    {
      name: 'timeline-in-browsers-only',
      severity: 'error',
      from: { path: '^(docker|node|sim)/', pathNot: '^sim/report/' },
      to: { path: '^timeline/' },
    },
    {
      name: 'core-knows-leaves-only',
      severity: 'error',
      comment: 'The kernel knows no feature: it gets the list of modules from its host.',
      from: { path: kernel },
      to: { path: ours, pathNot: [kernel, '^(node/migrations|consensus|strategies)/'] },
    },
    {
      name: 'only-readers-know-migrations',
      comment:
        'What an earlier release stored is converted where it is read. All other code knows only the present formats.',
      severity: 'error',
      from: { pathNot: ['^(node/migrations|node/cli|test)/', ...readersOfStoredData] },
      to: { path: '^node/migrations/' },
    },
    {
      name: 'migrations-are-pure',
      comment: 'The log applies them, also in the simulator.',
      severity: 'error',
      from: { path: pureMigrations },
      to: { pathNot: ['^(node/core/(primitives|model|state-machine)|node/kernel|consensus)/', pureMigrations] },
    },
    {
      name: 'modules-know-kernel-only',
      comment: 'The pure part of a feature knows no host, no other feature, and none of its own outer parts.',
      severity: 'error',
      from: { ...featureModules, path: '^(node/features/[^/]+)/' },
      to: { path: ours, pathNot: [kernel, '^(consensus|strategies)/', '^$1/(?!(cli|host|http)[./])'] },
    },
    {
      name: 'modules-without-builtins',
      severity: 'error',
      from: featureModules,
      to: { dependencyTypes: ['core'] },
    },
    {
      name: 'list-has-modules-only',
      severity: 'error',
      from: { path: '^node/modules\\.ts$' },
      to: { pathNot: [kernel, '^node/features/[^/]+/module\\.ts$'] },
    },
    {
      name: 'effects-know-no-other-host',
      severity: 'error',
      from: { path: '^node/(host/|features/[^/]+/host[./])' },
      to: {
        path: ours,
        pathNot: [
          hostParts,
          pure,
          '^node/(environment(-error)?|[^/]+-settings)\\.ts$',
          '^node/(core|flows/model|lib|outgoing)/',
        ],
      },
    },
    {
      name: 'routes-know-no-other-host',
      severity: 'error',
      from: { path: httpParts },
      to: {
        path: ours,
        pathNot: [httpParts, pure, '^(node/(core|lib|store|backup|flows)|sdk/flow|consensus|strategies)/'],
      },
    },
    {
      name: 'hosts-know-core-only',
      comment: 'The runtime, the API and the simulator are hosts of the same core and do not know each other.',
      severity: 'error',
      from: { path: '^(node/runtime|sim)/' },
      to: {
        path: ours,
        pathNot: [
          pure,
          '^($1|node/core|node/migrations|node/store|node/backup|node/flows|sdk/flow|consensus|strategies|timeline)/',
          '^node/outgoing/',
          recoveryDecisions,
          '^node/lib/',
          '^docker/engine-api\\.ts$',
        ],
      },
    },
    {
      name: 'live-node-knows-no-recovery',
      severity: 'error',
      from: { path: '^node/(runtime|api)/' },
      to: { path: recoveryDecisions },
    },
    {
      name: 'recovery-decides-without-disk',
      comment: 'The simulator runs these files on its own disks.',
      severity: 'error',
      from: { path: recoveryDecisions },
      to: { pathNot: ['^(node/core|node/migrations|consensus)/', recoveryDecisions, pure] },
    },
    {
      name: 'backup-knows-core-only',
      comment: 'The format of backups and their stores: the node and the command line use the same code.',
      severity: 'error',
      from: { path: '^node/backup/' },
      to: { path: ours, pathNot: '^node/(backup|core|outgoing)/' },
    },
    {
      name: 'outgoing-knows-primitives-only',
      severity: 'error',
      from: { path: '^node/outgoing/' },
      to: { path: ours, pathNot: '^node/(outgoing|core/primitives)/' },
    },
    {
      name: 'outgoing-on-live-nodes-only',
      severity: 'error',
      from: { path: '^(node/api|sim)/' },
      to: { path: '^node/outgoing/' },
    },
    {
      name: 'flows-know-core-only',
      comment: 'The runtime and the simulator run the same journal.',
      severity: 'error',
      from: { path: '^node/flows/' },
      to: { path: ours, pathNot: '^node/(flows|migrations|core)/' },
    },
    {
      name: 'sdk-takes-types-only',
      comment: 'What users import has nothing of the node in it.',
      severity: 'error',
      from: { path: '^sdk/' },
      to: { path: ours, pathNot: '^sdk/', dependencyTypesNot: ['type-only'] },
    },
    {
      name: 'store-knows-core-only',
      comment: 'How records are stored and checked, without a disk: the runtime and the simulator use the same code.',
      severity: 'error',
      from: { path: '^node/store/' },
      to: { path: ours, pathNot: '^node/(store|core)/' },
    },
    {
      name: 'store-without-disk',
      comment: 'Checksums are the only thing that it needs of Node.js.',
      severity: 'error',
      from: { path: '^node/store/' },
      to: { dependencyTypes: ['core'], pathNot: '^(node:)?zlib$' },
    },
    {
      name: 'recover-knows-runtime',
      comment: 'A program of its own that works on the disks of stopped nodes.',
      severity: 'error',
      from: { path: '^node/recover/' },
      to: {
        path: ours,
        pathNot: ['^(node/recover|node/migrations|node/backup|node/runtime|node/core|consensus|strategies)/', pure],
      },
    },
    {
      name: 'restore-knows-core-and-backup',
      comment: 'A bundle of the command line that decodes what a backup has of the core, and the journals of flows.',
      severity: 'error',
      from: { path: '^node/restore/' },
      to: { path: ours, pathNot: ['^node/(restore|backup|core|migrations|flows/journal)/', pure] },
    },
    {
      name: 'only-main-wires',
      comment: 'The other files beside node/main.ts may know the core, nothing else.',
      severity: 'error',
      from: { path: '^node/[^/]+\\.ts$', pathNot: '^node/main\\.ts$' },
      to: { path: ours, pathNot: ['^(node/[^/]+\\.ts$|node/core/|consensus/|strategies/)', pure] },
    },
    {
      name: 'main-stays-inside',
      severity: 'error',
      from: { path: '^node/main\\.ts$' },
      to: {
        path: ours,
        pathNot: [
          '^(node/[^/]+\\.ts$|node/(core|runtime|api|backup|flows|outgoing|start)/|consensus/|strategies/)',
          pure,
          hostParts,
        ],
      },
    },
    {
      name: 'start-stands-alone',
      comment: 'The loader is compiled anew at each start.',
      severity: 'error',
      from: { path: '^node/start/' },
      to: { path: ours, pathNot: '^node/start/' },
    },
    {
      name: 'nobody-knows-main',
      severity: 'error',
      from: { path: '^(bench|consensus|docker|examples|node|sim|strategies|web)/' },
      to: { path: '^node/main\\.ts$' },
    },
    {
      name: 'outside-stays-outside',
      comment: 'docker/ and web/ speak to a node over Docker and HTTP.',
      severity: 'error',
      from: { path: '^(docker|web)/' },
      to: { path: ours, pathNot: ['^($1|node/core|node/lib|node/outgoing|sdk/client|timeline)/', httpParts] },
    },
    {
      name: 'cli-stays-outside',
      severity: 'error',
      from: { path: cliParts },
      to: {
        path: ours,
        pathNot: [cliParts, httpParts, pure, '^(docker|node/(core|backup|flows|recover|restore)|sdk|sim)/'],
      },
    },
    {
      name: 'outside-takes-types-only',
      severity: 'error',
      comment:
        'How numbers, files, names, limits and invitations are read, states compared, and losses named, is the same on all sides.',
      from: { path: ['^(docker|node/backup|web)/', cliParts] },
      to: {
        path: ['^(node/(core|recover|restore)|sim)/', httpParts, pure],
        pathNot: [
          '^node/core/primitives/(exact-json|file-text|invitation-text|json-differences|loss-text|name-text|site-invitation-text)\\.ts$',
          '^node/features/gateway/settings\\.ts$',
        ],
        dependencyTypesNot: ['type-only'],
      },
    },
    {
      name: 'examples-take-types-only',
      comment: 'An example is code that a user copies: it runs by itself, or with `conclave/flow`.',
      severity: 'error',
      from: { path: '^examples/' },
      to: { path: ours, pathNot: '^(examples/|sdk/flow/flow\\.ts$)', dependencyTypesNot: ['type-only'] },
    },
    {
      name: 'product-without-tests',
      severity: 'error',
      from: { path: '^(consensus|docker|examples|node|sim|strategies|web)/' },
      to: { path: '^(bench|scripts|test)/' },
    },
    {
      name: 'pure-without-builtins',
      comment: 'No I/O, no clock and no randomness of their own: those come in as events.',
      severity: 'error',
      from: { path: '^(consensus|strategies|node/core|node/kernel|node/flows)/' },
      to: { dependencyTypes: ['core'] },
    },
    {
      name: 'leaves-without-packages',
      severity: 'error',
      from: { path: '^(consensus|strategies)/' },
      to: { path: '(^|/)node_modules/' },
    },
    {
      name: 'core-with-pure-packages',
      comment: 'Codecs and schemas only.',
      severity: 'error',
      from: { path: [kernel, pure] },
      to: {
        path: '(^|/)node_modules/',
        pathNot: '(^|/)node_modules/(pbf|typebox)/',
      },
    },
  ],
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
