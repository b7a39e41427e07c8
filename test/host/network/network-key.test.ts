import { type MultiaddrConnection, StreamAbortEvent, StreamMessageEvent } from '@libp2p/interface';
import { multiaddr } from '@multiformats/multiaddr';
import { expect, test } from 'vitest';
import { newNetworkKey } from '../../../node/host/network/key-files.ts';
import { encryptWith } from '../../../node/host/network/key-guard.ts';

const log = Object.assign(() => {}, { error: () => {}, trace: () => {}, newScope: () => log });

/** A connection to a peer that echoes everything, including the nonce, so that both directions use the same key. */
class Echo extends EventTarget {
  readonly log = log;
  readonly remoteAddr = multiaddr('/ip4/127.0.0.1/tcp/1');
  status = 'open';
  readonly #closesAtOnce: boolean;

  constructor(closesAtOnce = false) {
    super();
    this.#closesAtOnce = closesAtOnce;
  }

  send(bytes: Uint8Array): boolean {
    queueMicrotask(() => {
      this.say(bytes);
      if (this.#closesAtOnce) this.abort(new Error('closed at once'));
    });
    return true;
  }

  say(bytes: Uint8Array): void {
    this.dispatchEvent(new StreamMessageEvent(bytes));
  }

  abort(error: Error): void {
    this.status = 'aborted';
    this.dispatchEvent(new StreamAbortEvent(error));
  }

  push(): void {}
  close(): void {}
}

const key = newNetworkKey();
const guard = (echo: Echo) => encryptWith(key, echo as unknown as MultiaddrConnection);

test('the cipher works after more connections than its memory can hold', async () => {
  for (let n = 0; n < 6_000; n++) {
    const echo = new Echo(n % 2 === 0);
    await guard(echo);
    echo.abort(new Error('over'));
    // Data in flight when the connection closed.
    echo.say(new Uint8Array(10));
  }
  const sent = new Uint8Array(64 * 1024).map((_, at) => at * 31);
  const open = await Promise.all([guard(new Echo()), guard(new Echo())]);
  for (const connection of [...open, ...open]) {
    const heard = new Promise<Uint8Array>((resolve) => {
      const listen = ({ data }: StreamMessageEvent) => resolve(data.subarray());
      connection.addEventListener('message', listen, { once: true });
    });
    connection.send(sent);
    expect(Buffer.compare(await heard, sent)).toBe(0);
  }
});
