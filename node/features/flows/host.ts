import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { nodeCodeOf } from '../../agents/model/node-code.ts';
import { defineHost, type HostPart } from '../../host/host-part.ts';
import { NodeCodeRunner } from '../../host/node-code-runner.ts';
import { createShard } from '../blobs/host/live-shard.ts';
import { blobsHost } from '../blobs/host.ts';
import { gatewayHost } from '../gateway/host.ts';
import { observabilityHost } from '../observability/host.ts';
import { FlowsOnDemand } from './host/flows-on-demand.ts';

export const flowsHost = defineHost({
  start({ environment, agentVariables, resources, host, partOf, bundleUrl, importModule, reportEvent, log }) {
    const { blobs } = partOf(blobsHost).services;
    const { gateway } = partOf(gatewayHost);
    const flows = new FlowsOnDemand({
      load: () => importModule('./flows.mjs'),
      executorPrograms: {
        node: fileURLToPath(bundleUrl('./executor.mjs')),
        python3: fileURLToPath(bundleUrl('./executor.py')),
      },
      directory: join(environment.dataDirectory, 'flows'),
      interpreters: environment.interpreters,
      confinement: resources.confinement,
      variables: agentVariables,
      tracer: partOf(observabilityHost).tracing?.runs,
      gatewayVariables: gateway.variablesOfFlows,
      variablesVersion: gateway.variablesVersion,
      mask: gateway.mask,
      blobs,
      host,
      report: reportEvent,
      warn: (text) => log.warn(text),
    });
    partOf(gatewayHost).serve(flows);
    return {
      services: { schedules: <Bundle>(): Promise<Bundle> => importModule('./schedules.mjs') },
      runners: (hooks) => ({
        nodeCode: new NodeCodeRunner(hooks.onReport, async (instance) =>
          nodeCodeOf(instance.source) === 'blobs'
            ? createShard(instance.agent, (operation) => host().ask(operation))
            : flows.createAgent(instance, (line) => hooks.log(instance.agent, line)),
        ),
      }),
      everySecond: () => flows.follow(),
      metrics: () => flows.metrics(),
    } satisfies HostPart;
  },
});
