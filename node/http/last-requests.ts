import type { Server } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';

const lookEveryMs = 20;
const answeredWithinMs = 3_000;

/**
 * Closes the port, and resolves when the requests that were accepted are answered, or after 3 s. A node that ended with
 * open requests could only answer that their outcome is unknown; a client that finds the port closed asks another node.
 */
export async function answerLastRequests(server: Server, openRequests: () => number): Promise<void> {
  server.close();
  const deadlineMs = performance.now() + answeredWithinMs;
  do {
    await delay(lookEveryMs);
    // A connection that is kept alive would bring further requests.
    server.closeIdleConnections();
  } while (openRequests() > 0 && performance.now() < deadlineMs);
}
