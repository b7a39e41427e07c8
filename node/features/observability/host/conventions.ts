// Every name of a span or an attribute. Those without "conclave." follow the semantic conventions of OpenTelemetry 1.44
// for HTTP and for messaging, and those of 1.41 for generative AI. All but HTTP are in development and may change.
import { type Attributes, SpanKind } from '@opentelemetry/api';
import type { SpanWork } from '../../../kernel/interface/span.ts';
import type { Usage } from '../../flows/model/model-call.ts';
import type { FinishedOperation, FinishedRun } from '../../flows/model/views.ts';

export interface SpanDescription {
  name: string;
  kind: SpanKind;
  attributes: Attributes;
}

/** Name of the instrumentation scope, and the default name of the service. */
export const productName = 'conclave';

export const attributeNames = {
  errorType: 'error.type',
  httpStatus: 'http.response.status_code',
  /** The node gave the work up, and it goes on elsewhere. */
  interrupted: 'conclave.interrupted',
  /** Id of the node that a `stored` event is about. */
  holder: 'conclave.holder',
} as const;

export const eventNames = {
  /** On `replicate`: another replica has the step on disk. */
  stored: 'conclave.stored',
  /** On `process`: the task before this one has ended. Until then this one waited in the agent's thread. */
  begun: 'conclave.begun',
} as const;

export interface NodeIdentity {
  id: string;
  name: string;
  site: string;
}

export const resourceOf = ({ id, name, site }: NodeIdentity): Attributes => ({
  'service.name': productName,
  'service.instance.id': name,
  'conclave.node.id': id,
  'conclave.node.site': site,
});

export interface HttpRequest {
  method: string;
  /** The pattern of the route, such as `/agents/:agent`. */
  route: string;
  /** The path without the query, which may contain secrets. */
  path: string;
}

export const describeRequest = ({ method, route, path }: HttpRequest): SpanDescription => ({
  name: `${method} ${route}`,
  kind: SpanKind.SERVER,
  attributes: { 'http.request.method': method, 'http.route': route, 'url.path': path, 'url.scheme': 'http' },
});

const messaging = (operation: 'send' | 'process', agent: string, task: string): Attributes => ({
  'messaging.system': productName,
  'messaging.operation.name': operation,
  'messaging.operation.type': operation,
  'messaging.destination.name': agent,
  'messaging.message.id': task,
});

/** One attempt of a task in the agent's code. */
export const describeProcess = (agent: string, task: string, epoch: number): SpanDescription => ({
  name: `process ${agent}`,
  kind: SpanKind.CONSUMER,
  attributes: { ...messaging('process', agent, task), 'conclave.agent.epoch': epoch },
});

export function describeWork(work: SpanWork): SpanDescription {
  switch (work.kind) {
    case 'operation': {
      const attributes = { 'conclave.operation': work.operation };
      return { name: `perform ${work.operation}`, kind: SpanKind.SERVER, attributes };
    }
    case 'commit': {
      const attributes = { 'conclave.command': work.command };
      return { name: `commit ${work.command}`, kind: SpanKind.INTERNAL, attributes };
    }
    case 'task': {
      const attributes = { 'conclave.agent': work.agent, 'conclave.task': work.task };
      return { name: `task ${work.agent}`, kind: SpanKind.SERVER, attributes };
    }
    case 'replicate': {
      const attributes = { 'conclave.agent': work.agent, 'conclave.agent.sequence': work.sequence };
      return { name: `replicate ${work.agent}`, kind: SpanKind.INTERNAL, attributes };
    }
    case 'send':
      // Not a producer span: the message carries the context of the task that created it, whichever attempt arrives.
      return {
        name: `send ${work.agent}`,
        kind: SpanKind.CLIENT,
        attributes: messaging('send', work.agent, work.task),
      };
  }
}

// ---- generative AI ----

/** A cost with an unknown part is left out, since a sum over spans would take it for the whole. */
function spent({ tokens, usd, unpriced }: Usage): Attributes {
  if (unpriced !== undefined) return { 'conclave.usage.tokens': tokens, 'conclave.usage.unpriced_calls': unpriced };
  return tokens === 0 && usd === 0 ? {} : { 'conclave.usage.tokens': tokens, 'conclave.usage.usd': usd };
}

/** A run, from its start or its retry to its end. Its usage includes that of the runs that it called. */
export function describeRun({
  flow,
  type,
  agent,
  run,
  status,
  parent,
  conversation,
  usage,
}: FinishedRun): SpanDescription {
  const operation = parent === undefined ? 'invoke_workflow' : 'invoke_agent';
  const named =
    parent === undefined
      ? { 'gen_ai.workflow.name': flow }
      : { 'gen_ai.agent.name': flow, 'gen_ai.agent.id': `${type}:${flow}`, 'gen_ai.provider.name': productName };
  return {
    name: `${operation} ${flow}`,
    kind: SpanKind.INTERNAL,
    attributes: {
      'gen_ai.operation.name': operation,
      ...named,
      ...(conversation !== undefined && { 'gen_ai.conversation.id': conversation }),
      'conclave.agent': agent,
      'conclave.run': run,
      'conclave.run.status': status,
      ...spent(usage),
    },
  };
}

/** A step with all its attempts, or a wait. The name of an approval is its question, and is left out like every prompt. */
export const describeOperation = ({
  kind,
  name,
  agent,
  run,
  key,
  tries,
  usage,
}: FinishedOperation): SpanDescription => ({
  name: kind === 'approval' || kind === 'sleep' ? kind : `${kind} ${name}`,
  kind: SpanKind.INTERNAL,
  attributes: {
    'conclave.agent': agent,
    'conclave.run': run,
    'conclave.step.key': key,
    ...(tries > 0 && { 'conclave.step.tries': tries }),
    ...spent(usage),
  },
});

export interface ModelRequestAbout {
  /** The path below `/v1`. */
  path: string;
  model: string;
  provider: { name: string; url: string };
  agent: string;
}

export interface ModelTokens {
  input: number;
  output: number;
}

/** One request of the model gateway to a provider, with its wait for the provider's rate limits. */
export function describeModelRequest({ path, model, provider, agent }: ModelRequestAbout): SpanDescription {
  const operation = path === '/embeddings' ? 'embeddings' : 'chat';
  const { hostname, port, protocol } = new URL(provider.url);
  return {
    name: `${operation} ${model}`,
    kind: SpanKind.CLIENT,
    attributes: {
      'gen_ai.operation.name': operation,
      'gen_ai.provider.name': provider.name,
      'gen_ai.request.model': model,
      'server.address': hostname,
      'server.port': Number(port || (protocol === 'https:' ? 443 : 80)),
      'conclave.agent': agent,
    },
  };
}

export const describeTokens = ({ input, output }: ModelTokens): Attributes => ({
  'gen_ai.usage.input_tokens': input,
  'gen_ai.usage.output_tokens': output,
});
