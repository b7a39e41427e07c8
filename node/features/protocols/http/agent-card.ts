import type { FastifyRequest } from 'fastify';
import { ConclaveError } from '../../../kernel/model/errors.ts';
import { type FlowType, type FoundFlow, findFlow } from '../../flows/model/directory.ts';
import { protocolErrors } from '../module.ts';

const modes = ['text/plain', 'application/json'];
const hostPattern = /^([A-Za-z0-9._-]{1,253}|\[[0-9A-Fa-f:.]{2,45}\])(:\d{1,5})?$/;

/** A name that means the flow whatever else is deployed. */
export const fullNameOf = ({ type, manifest, flow }: FoundFlow): string =>
  manifest.flows[0]?.name === flow.name ? type : `${type}:${flow.name}`;

/** The flow of this name, or the only one with a card. The error says nothing about flows without one. */
export function findWithCard(types: readonly FlowType[], name: string | undefined): FoundFlow | ConclaveError {
  if (name !== undefined) {
    const found = findFlow(types, name);
    if (!(found instanceof ConclaveError) && found.flow.a2a) return found;
  }
  const all = types.flatMap((type) => type.manifest.flows.filter(({ a2a }) => a2a).map((flow) => ({ ...type, flow })));
  if (name === undefined && all.length === 1) return all[0] as FoundFlow;
  return protocolErrors.agentCardUnknown({ flow: name ?? null, flows: all.slice(0, 20).map(fullNameOf) });
}

/**
 * The origin at which the client reached this node, also through a proxy. Any client can write these headers, but it
 * only changes its own answer, which no shared cache keeps.
 */
export function originOf({ headers, protocol, socket }: FastifyRequest): string {
  const forwarded = String(headers['forwarded'] ?? '').split(',', 1)[0] ?? '';
  const told = (field: string): string | undefined =>
    new RegExp(`(?:^|;)\\s*${field}="?([^";]+)`, 'i').exec(forwarded)?.[1] ??
    headers[`x-forwarded-${field}`]?.toString().split(',', 1)[0]?.trim();
  const { localAddress = 'localhost', localPort } = socket;
  const own = `${localAddress.includes(':') ? `[${localAddress}]` : localAddress}:${localPort}`;
  const host = [told('host'), headers.host].find((one) => hostPattern.test(one ?? '')) ?? own;
  const scheme = told('proto')?.toLowerCase();
  return `${scheme === 'https' || scheme === 'http' ? scheme : protocol}://${host}`;
}

/** The card of A2A 1.0, section 4.4.1, in its JSON form. */
export function agentCardOf({ flow, manifest }: FoundFlow, address: { url: string; tenant?: string }) {
  const { name, description = `Runs the flow "${name}".` } = flow;
  const scheme = { scheme: 'Bearer', bearerFormat: 'JWT', description: 'A token from "conclave token".' };
  return {
    name,
    description,
    version: manifest.code.blob.slice(-64, -52),
    supportedInterfaces: [{ ...address, protocolBinding: 'JSONRPC', protocolVersion: '1.0' }],
    capabilities: { streaming: true, pushNotifications: false, extendedAgentCard: false },
    securitySchemes: { bearer: { httpAuthSecurityScheme: scheme } },
    securityRequirements: [{ schemes: { bearer: { list: [] } } }],
    defaultInputModes: modes,
    defaultOutputModes: modes,
    skills: [{ id: name, name, description, tags: ['flow'] }],
  };
}
