import type { ConnectionProtector, MultiaddrConnection } from '@libp2p/interface';
import { byteStream } from '@libp2p/utils';

/** The first bytes from a host that wants to join. A node begins with a random nonce of the same length. */
export const joinPreamble = Buffer.from('conclave join exchange 1');

/** Serves a connection that began with the preamble. The connection is closed when the promise settles. */
export type JoinHandler = (connection: MultiaddrConnection) => Promise<void>;

/** Passes inbound connections that begin with the preamble to `onJoin`, and all others to the protector unchanged. */
export function withJoinPreamble<Parts extends unknown[]>(
  create: (...parts: Parts) => ConnectionProtector,
  onJoin: JoinHandler | undefined,
): (...parts: Parts) => ConnectionProtector {
  if (onJoin === undefined) return create;
  return (...parts) => {
    const inner = create(...parts);
    return {
      async protect(connection, options) {
        if (connection.direction !== 'inbound') return inner.protect(connection, options);
        const bytes = byteStream(connection);
        const first = await bytes.read({ ...options, bytes: joinPreamble.byteLength });
        bytes.unwrap();
        if (first !== null && joinPreamble.equals(first.subarray())) {
          await onJoin(connection as MultiaddrConnection);
          // Only a failed upgrade makes libp2p close the connection and forget it.
          throw new Error('the join exchange is over');
        }
        if (first !== null) connection.unshift(first);
        return inner.protect(connection, options);
      },
    };
  };
}
