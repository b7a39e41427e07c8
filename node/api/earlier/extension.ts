import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { Api } from '../routes/route.ts';

/** Adds routes that are not part of the node's main bundle. It runs in a scope of its own, before all other routes. */
export type Extension = (server: FastifyInstance, services: ExtensionServices) => Promise<void>;

export interface ExtensionServices {
  log(text: string, details: Record<string, unknown>): void;
  /** The services for one request. */
  apiFor(request: FastifyRequest, reply: FastifyReply): Api;
  /** Whether the server has such a route without the extension. */
  isNative(method: string, path: string): boolean;
}
