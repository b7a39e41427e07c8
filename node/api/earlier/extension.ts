import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { type Problem } from '../json/problem.ts';
import type { Api } from '../routes/route.ts';

/** Adds routes that are not part of the node's main bundle. It runs in a scope of its own, before all other routes. */
export type Extension = (server: FastifyInstance, services: ExtensionServices) => Promise<void>;

export interface ExtensionServices {
  log(text: string, details: Record<string, unknown>): void;
  /** The services for one request. */
  apiFor(request: FastifyRequest, reply: FastifyReply): Api;
  /** The response to an error. The extension's bundle lacks the modules, which know the status of theirs. */
  problemOf(error: unknown): Problem;
  /** Whether the server has such a route without the extension. */
  isNative(method: string, path: string): boolean;
}
