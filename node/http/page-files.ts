import { readFile } from 'node:fs/promises';
import type { FastifyInstance } from 'fastify';
import { gzipped, takesGzip } from './routes/compression.ts';

/** The files of the page by their paths. No part of a request becomes part of a file's name. */
const files = {
  '/': { name: 'index.html', type: 'text/html' },
  '/page.js': { name: 'page.js', type: 'text/javascript' },
  '/page.css': { name: 'page.css', type: 'text/css' },
  '/icon.svg': { name: 'icon.svg', type: 'image/svg+xml' },
};

/** The page may load from and talk to its own node only, and the browser refuses to turn text into HTML or code. */
export const policy = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join('; ');

const headers = {
  'content-security-policy': policy,
  'referrer-policy': 'no-referrer',
  'cross-origin-resource-policy': 'same-origin',
};

/**
 * Serves the page from `directory`, without a token: its files contain nothing about the cluster. A file is read and
 * compressed at the first request for it, so a node that nobody looks at pays nothing.
 */
export function servePage(server: FastifyInstance, directory: URL): void {
  for (const [url, { name, type }] of Object.entries(files)) {
    let plain: Buffer | undefined;
    let compressed: Buffer | undefined;
    server.get(url, async (request, reply) => {
      plain ??= await readFile(new URL(name, directory));
      reply.headers(headers).type(`${type}; charset=utf-8`);
      if (!takesGzip(request)) return plain;
      compressed ??= await gzipped(plain);
      reply.header('content-encoding', 'gzip');
      return compressed;
    });
  }
}
