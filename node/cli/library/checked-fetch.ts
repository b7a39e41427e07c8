import { Agent } from 'node:http';
import { Readable } from 'node:stream';
import type { Fetch } from '../../../sdk/client/connection.ts';
import { ConclaveError } from '../../../sdk/client/errors.ts';
import { openRequest } from '../local-cluster/http-request.ts';
import { CertificateRefused, type GivenTrust, trustAdvice } from '../local-cluster/trust.ts';

const agent = new Agent({ keepAlive: true, timeout: 5_000 });

/**
 * A `fetch` that connects and checks certificates as the command line does. The one of Node.js cannot pin a certificate,
 * and refuses some ports. Without `trust`, that of the command's options applies.
 */
export const checkedFetch =
  (trust?: GivenTrust): Fetch =>
  async (url, init) => {
    const answer = await openRequest(url, { ...init, trust, agent }).catch((cause: Error) => {
      if (!(cause instanceof CertificateRefused)) throw cause;
      const message = `The connection is not trusted: ${cause.message}. No request was sent. ${trustAdvice}`;
      throw new ConclaveError('untrusted', message, { cause });
    });
    const headers = Object.entries(answer.headers).map(([name, value]): [string, string] => [name, String(value)]);
    return new Response(Readable.toWeb(answer) as ReadableStream, { status: answer.statusCode ?? 502, headers });
  };
