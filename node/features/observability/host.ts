import { defineSection, setting, type Variables } from '../../config/setting.ts';
import { defineHost, type HostKernel, type HostPart } from '../../host/host-part.ts';
import type { Report } from '../../kernel/interface/effect.ts';
import { gauge, type Metric } from '../../kernel/interface/metric.ts';
import { AuditArchive } from './audit-archive.ts';
import { trailOf } from './audit-trail.ts';
import { logReport, ReportLog } from './host/event-log.ts';
import { traceSettings } from './host/settings.ts';
import type { startTracing, Tracing } from './host/tracing.ts';

/** The variables for traces, unchecked; undefined without the address of a collector. */
function tracingVariablesIn(variables: Variables): Variables | undefined {
  const { endpoint, tracesEndpoint } = traceSettings;
  if ((endpoint.read(variables) ?? tracesEndpoint.read(variables)) === undefined) return undefined;
  return Object.fromEntries(Object.entries(variables).filter(([name]) => /^(OTEL|CONCLAVE_OTLP)_/.test(name)));
}

/** Loads the bundle with the SDK of OpenTelemetry, if the node has the address of a collector. */
async function loadTracing(kernel: HostKernel): Promise<Tracing | undefined> {
  const { environment, processVariables, resources, mask, log } = kernel;
  const variables = tracingVariablesIn(environment.variables);
  if (variables === undefined) return undefined;
  const bundle = await kernel.importModule<{ startTracing: typeof startTracing }>('./tracing.mjs');
  return bundle.startTracing({
    variables,
    environment: processVariables,
    node: { id: resources.transport.self, name: environment.name, site: environment.site },
    mask,
    log: (level, text) => log[level](text),
  });
}

export const observabilityHost = defineHost({
  settings: traceSettings,
  async start(kernel) {
    const tracing = await loadTracing(kernel);
    const reports = new ReportLog();
    return {
      tracing,
      loop: { spans: tracing?.spans },
      services: { reports, startSpan: tracing?.startRequest },
      onReport(report: Report) {
        reports.append(report);
        logReport(report, kernel.log);
      },
      stop: (apiClosed: Promise<unknown>) => apiClosed.then(tracing?.stop),
    };
  },
});

export const auditMetric = (size: number): Metric =>
  gauge('conclave_audit_backlog', 'Changes of the audit trail that are not in its archive yet', size);

export const auditHost = defineHost({
  settings: defineSection('Audit trail', {
    keepDays: setting.wholeNumber({
      variable: 'CONCLAVE_AUDIT_KEEP_DAYS',
      min: 1,
      max: 36_500,
      default: 366,
      description: 'The days for which a change stays in the audit trail, at least; give all nodes the same.',
    }),
  }),
  start: (kernel, { keepDays }) =>
    ({
      nodeCode: { observability: (instance) => new AuditArchive(instance, keepDays * 86_400_000) },
      metrics() {
        const state = kernel.host().node?.state;
        return [auditMetric(state === undefined ? 0 : trailOf(state).size)];
      },
    }) satisfies HostPart,
});
