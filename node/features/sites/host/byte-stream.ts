import { Duplex } from 'node:stream';
import type { WebSocket } from 'ws';
import { limits } from './protocol.ts';

/**
 * The bytes of an open WebSocket, with back-pressure in both directions. The library's own stream makes one message of
 * a write of any size, which the other side could not limit.
 */
export function byteStreamOf(socket: WebSocket): Duplex {
  const stream = new Duplex({
    read: () => socket.resume(),
    write(bytes: Buffer, _encoding, done) {
      let at = 0;
      for (; at + limits.chunkBytes < bytes.length; at += limits.chunkBytes)
        socket.send(bytes.subarray(at, at + limits.chunkBytes));
      // A failed write ends in `close`, which may have the other side's reason.
      socket.send(bytes.subarray(at), () => done());
    },
    final(done) {
      socket.close();
      done();
    },
    destroy(error, done) {
      socket.terminate();
      done(error);
    },
  });
  socket.on('message', (bytes: Buffer) => stream.push(bytes) || socket.pause());
  socket.on('error', () => socket.terminate());
  socket.on('close', () => stream.push(null));
  return stream;
}
