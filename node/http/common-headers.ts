import { wireVersion } from '../kernel/interface/codec.ts';
import type { LeaderView } from '../kernel/interface/views.ts';
import type { NodeId } from '../kernel/wire/message.ts';

export const jsonType = 'application/json; charset=utf-8';

/** What every response says about the node that sends it. */
export interface Responder {
  self: NodeId;
  /** The leader that this node knows of. */
  leader(): LeaderView | undefined;
  /** The version of the log, as far as this node has applied it. Undefined until the node has started. */
  logVersion(): number | undefined;
}

/** The headers of every response. */
export function commonHeaders(responder: Responder): Record<string, string> {
  const leader = responder.leader();
  const logVersion = responder.logVersion();
  return {
    'x-conclave-node': responder.self,
    'x-conclave-protocol': String(wireVersion),
    ...(leader !== undefined && { 'x-conclave-leader': leader.id }),
    ...(logVersion !== undefined && { 'x-conclave-log-version': String(logVersion) }),
    'x-content-type-options': 'nosniff',
    'cache-control': 'no-store',
  };
}

/** Response headers that a page may read. */
const exposed = [
  'Conclave-Age-Ms',
  'Conclave-Index',
  'Conclave-Log-Index',
  'Date',
  'Location',
  'Retry-After',
  'Traceparent',
  'X-Conclave-Leader',
  'X-Conclave-Log-Version',
  'X-Conclave-Node',
  'X-Request-Id',
].join(', ');
/** Request headers that a page may set, beyond those that browsers always allow. */
const taken =
  'Authorization, Content-Type, Idempotency-Key, Last-Event-ID, Traceparent, Tracestate, X-Request-Id, ' +
  'A2A-Version, A2A-Extensions, MCP-Protocol-Version, Mcp-Method, Mcp-Name';
const preflightAgeS = 600;

/** CORS headers (WHATWG Fetch, section 3.3). By default no origin is allowed, and there are none. */
export function corsHeaders(origins: ReadonlySet<string>, origin: string | undefined): Record<string, string> {
  if (origins.size === 0) return {};
  // A cache must not give one origin's response to another.
  const vary = { vary: 'Origin' };
  if (origin === undefined || !origins.has(origin)) return vary;
  return { ...vary, 'access-control-allow-origin': origin, 'access-control-expose-headers': exposed };
}

/** Further headers for the response to a preflight request. */
export const preflightHeaders = (methods: readonly string[]): Record<string, string> => ({
  'access-control-allow-methods': methods.join(', '),
  'access-control-allow-headers': taken,
  'access-control-max-age': String(preflightAgeS),
});
