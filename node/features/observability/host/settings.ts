import { defineSection, setting } from '../../../config/setting.ts';

/** `tracing-settings.ts` checks these, and only warns. The exporter reads its further `OTEL_` variables itself. */
export const traceSettings = defineSection('Traces', {
  endpoint: setting.unchecked({
    variable: 'OTEL_EXPORTER_OTLP_ENDPOINT',
    type: 'URL',
    description: 'The collector, to which `/v1/traces` is appended; setting it turns tracing on.',
  }),
  tracesEndpoint: setting.unchecked({
    variable: 'OTEL_EXPORTER_OTLP_TRACES_ENDPOINT',
    type: 'URL',
    description: 'The whole URL for traces, in place of the one above.',
  }),
  headers: setting.unchecked({
    variable: 'OTEL_EXPORTER_OTLP_HEADERS',
    type: 'list of `name=value`',
    description: 'Headers for the collector, such as a key, which are never logged.',
  }),
  headersFile: setting.unchecked({
    variable: 'CONCLAVE_OTLP_HEADERS_FILE',
    type: 'file',
    description: 'Further headers for the collector, one on each line.',
  }),
  serviceName: setting.unchecked({
    variable: 'OTEL_SERVICE_NAME',
    type: 'name',
    default: 'conclave',
    description: 'The name of the service, whose `service.instance.id` is the name of the node.',
  }),
  attributes: setting.unchecked({
    variable: 'OTEL_RESOURCE_ATTRIBUTES',
    type: 'list of `name=value`',
    description: 'Further attributes of the service.',
  }),
  sampler: setting.unchecked({
    variable: 'OTEL_TRACES_SAMPLER',
    type: '`always_on`, `always_off`, `traceidratio`',
    default: 'parentbased_always_on',
    description: 'Which traces are recorded; each value may have `parentbased_` in front.',
  }),
  samplerRatio: setting.unchecked({
    variable: 'OTEL_TRACES_SAMPLER_ARG',
    type: '0 to 1',
    default: '1',
    description: 'The share of traces that `traceidratio` records.',
  }),
  // Shorter than the usual 5 s, because a node that is killed loses the spans that wait.
  delayMs: setting.unchecked({
    variable: 'OTEL_BSP_SCHEDULE_DELAY',
    type: 'milliseconds',
    default: '1000',
    description: 'How long a span waits before it is sent.',
  }),
  exportTimeoutMs: setting.unchecked({
    variable: 'OTEL_BSP_EXPORT_TIMEOUT',
    type: 'milliseconds',
    default: '30000',
    description: 'How long the export of a batch may take.',
  }),
  queueSize: setting.unchecked({
    variable: 'OTEL_BSP_MAX_QUEUE_SIZE',
    type: 'number',
    default: '8192',
    description: 'The largest number of spans that wait.',
  }),
  batchSize: setting.unchecked({
    variable: 'OTEL_BSP_MAX_EXPORT_BATCH_SIZE',
    type: 'number',
    default: '512',
    description: 'The largest number of spans in one request.',
  }),
  disabled: setting.unchecked({
    variable: 'OTEL_SDK_DISABLED',
    type: '`true`, `false`',
    default: 'false',
    description: 'With `true`, tracing stays off.',
  }),
  exporters: setting.unchecked({
    variable: 'OTEL_TRACES_EXPORTER',
    type: '`otlp`, `none`',
    default: 'otlp',
    description: 'Without `otlp`, tracing stays off.',
  }),
});
