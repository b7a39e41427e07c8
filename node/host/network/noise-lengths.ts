import { type NoiseInit, noise } from '@chainsafe/libp2p-noise';

/** Fields of an encrypted connection that are missing in its public interface. */
interface Prefixed {
  decoder: { lengthDecoder(data: Bytes): number };
}

interface Bytes {
  readonly length: number;
  getUint16(offset: number): number;
}

const lengthBytes = 2;

/**
 * Noise with a cheaper decoder of message lengths. The original throws an error after every chunk to say that no data
 * is left, which cost an idle node 5 % of its processor time. A connection with unexpected fields stays as it is.
 */
export function noiseWithLengths(init: NoiseInit): ReturnType<typeof noise> {
  const create = noise(init);
  return (components) => {
    const encrypter = create(components);
    for (const secure of ['secureInbound', 'secureOutbound'] as const) {
      const inner = encrypter[secure].bind(encrypter);
      encrypter[secure] = async (connection, options) => {
        const secured = await inner(connection, options);
        readLengths(secured.connection);
        return secured;
      };
    }
    return encrypter;
  };
}

/**
 * Replaces the length decoder. While the length itself is incomplete it returns 1, so the reader waits for more data
 * than it has.
 */
export function readLengths(connection: object): void {
  const { decoder } = connection as Partial<Prefixed>;
  if (typeof decoder?.lengthDecoder !== 'function') return;
  decoder.lengthDecoder = (data) => (data.length < lengthBytes ? 1 : data.getUint16(0));
}
