/** Environment variables that `up` passes on to the nodes that it creates, as containers or processes. */
export const settingNames = [
  'CONCLAVE_LOG_LEVEL',
  'CONCLAVE_VOTERS',
  'CONCLAVE_LEASE_READS',
  'CONCLAVE_TIMEOUTS',
  'CONCLAVE_ON_DAMAGE',
  'CONCLAVE_SITE',
  'CONCLAVE_MACHINE',
  'CONCLAVE_CAPABILITIES',
  'CONCLAVE_AGENTS_MAX',
  'CONCLAVE_RESOURCES',
  'CONCLAVE_LABELS',
  'CONCLAVE_TAINTS',
  'CONCLAVE_DEDICATED',
  'CONCLAVE_GRANTS',
  'CONCLAVE_UNSAFE_UNCONFINED',
  'CONCLAVE_EARLIER_API',
  'CONCLAVE_CORS_ORIGINS',
  'CONCLAVE_REGISTRANT_NETWORKS',
  'CONCLAVE_DISCOVERY_SCAN',
  'OTEL_SDK_DISABLED',
  'OTEL_SERVICE_NAME',
  'OTEL_RESOURCE_ATTRIBUTES',
  'OTEL_TRACES_EXPORTER',
  'OTEL_TRACES_SAMPLER',
  'OTEL_TRACES_SAMPLER_ARG',
  ...['SCHEDULE_DELAY', 'EXPORT_TIMEOUT', 'MAX_QUEUE_SIZE', 'MAX_EXPORT_BATCH_SIZE'].map((name) => `OTEL_BSP_${name}`),
  ...otlpNames(['ENDPOINT', 'PROTOCOL', 'TIMEOUT', 'COMPRESSION']),
  'CONCLAVE_WEBHOOK_URL',
  'CONCLAVE_WEBHOOK_LEVEL',
  'CONCLAVE_AUDIT_KEEP_DAYS',
  'AWS_REGION',
  'AWS_DEFAULT_REGION',
];

/** Variables that name something on this machine, which a node in a container does not see. */
export const localSettingNames = ['CONCLAVE_INTERPRETERS', 'CONCLAVE_CONTAINERS', 'CONCLAVE_CONTAINER_IMAGES'];

/** Variable that names the folder of custom strategies, which a node in a container does not see either. */
export const strategiesName = 'CONCLAVE_STRATEGIES';

/** Variables with headers for the collector of traces. They hold secrets, so a container gets them in a file. */
export const otlpHeadersNames = otlpNames(['HEADERS']);

/** Variables that name files for the connection to the collector, which a container does not see. */
export const otlpFileNames = [
  'CONCLAVE_OTLP_HEADERS_FILE',
  ...otlpNames(['CERTIFICATE', 'CLIENT_CERTIFICATE', 'CLIENT_KEY']),
];

/** Each option of the exporter has a variable for all signals, and one for traces that overrides it. */
function otlpNames(options: readonly string[]): string[] {
  return options.flatMap((option) => [`OTEL_EXPORTER_OTLP_${option}`, `OTEL_EXPORTER_OTLP_TRACES_${option}`]);
}

/** Variables that name proxies. A URL may have a password, so a container gets them in a file. */
export const proxyNames = [
  'CONCLAVE_SITE_PROXY',
  ...['HTTPS_PROXY', 'HTTP_PROXY', 'NO_PROXY'].flatMap((name) => [name, name.toLowerCase()]),
];

/** Node's variable that names a file with further CAs, such as that of a proxy which inspects TLS. */
export const extraCaName = 'NODE_EXTRA_CA_CERTS';

/** Variable that names the file with environment variables for agents. */
export const agentVariablesName = 'CONCLAVE_AGENT_ENV_FILE';

/** Variable that names the file with the secret of the webhook. */
export const webhookSecretName = 'CONCLAVE_WEBHOOK_SECRET_FILE';

/** Variable that names the file with the credentials and the passphrase for scheduled backups. */
export const backupSecretsName = 'CONCLAVE_BACKUP_SECRETS_FILE';

/** Returns those of these variables that are set. */
export const given = (names: readonly string[]): Record<string, string> =>
  Object.fromEntries(names.flatMap((name) => (process.env[name] === undefined ? [] : [[name, process.env[name]]])));

/** Returns the headers for the collector as the content of a file; undefined if none are set. */
export const givenOtlpHeaders = (): string | undefined =>
  Object.values(given(otlpHeadersNames)).join('\n') || undefined;

/** Returns the variables of the proxy as the content of a file; undefined if they name no proxy. */
export function givenProxy(): Uint8Array | undefined {
  const variables = Object.entries(given(proxyNames));
  if (variables.every(([name]) => /^no_/i.test(name))) return undefined;
  return Buffer.from(variables.map(([name, value]) => `${name}=${value}\n`).join(''));
}

/** Tells a new node that is no founder the target size of its cluster, so that the leader can admit it in a batch. */
export const growthVariables = (expect: number, growsTo?: number): Record<string, string> =>
  expect === 0 && growsTo !== undefined ? { CONCLAVE_GROWS_TO: String(growsTo) } : {};

/** With more nodes per core, the leader's heartbeats come too late for the default timeouts. */
const nodesPerCoreMax = 25;

/** Selects the timeout profile `busy` for a new cluster with too many nodes per core, unless the user has set a profile. */
export function timeoutsForSize(nodes: number, cores: number, notices: Set<string>): Record<string, string> {
  if (nodes <= nodesPerCoreMax * cores || process.env['CONCLAVE_TIMEOUTS'] !== undefined) return {};
  notices.add(
    `${nodes} nodes share ${cores} ${cores === 1 ? 'core' : 'cores'}, so the cluster uses the timeout profile "busy": it takes ` +
      'longer to detect a node that stops answering. "conclave timeouts" shows and changes the profile.',
  );
  return { CONCLAVE_TIMEOUTS: 'busy' };
}
