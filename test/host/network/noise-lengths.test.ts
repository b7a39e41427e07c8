import { LengthPrefixedDecoder } from '@libp2p/utils';
import { expect, test } from 'vitest';
import { readLengths } from '../../../node/host/network/noise.ts';

const decoderOf = () => {
  // Like Noise's, this decoder has a length decoder of its own, so it does not count the bytes of a varint.
  const connection = { decoder: new LengthPrefixedDecoder({ lengthDecoder: () => 0, encodingLength: () => 2 }) };
  readLengths(connection);
  return (...bytes: number[]) =>
    [...connection.decoder.decode(Uint8Array.from(bytes))].map((each) => [...each.subarray()]);
};

test('messages are decoded intact, wherever the bytes were cut', () => {
  const bytes = [0, 1, 7, 0, 3, 1, 2, 3, 0, 0, 0, 2, 8, 9];
  const messages = [[7], [1, 2, 3], [8, 9]];
  expect(decoderOf()(...bytes)).toEqual(messages);
  const decode = decoderOf();
  expect(bytes.flatMap((byte) => decode(byte))).toEqual(messages);
});

test('a connection of another kind is not modified', () => {
  const connection = { send: () => true };
  readLengths(connection);
  expect(Object.keys(connection)).toEqual(['send']);
});
