import { Client } from './client.ts';
import { type ConnectOptions, Nodes } from './nodes.ts';

export * from './exports.ts';
export type { ConnectOptions };

/** Makes a client. The first request is sent by the first call. */
export async function connect(options: ConnectOptions): Promise<Client> {
  return new Client(new Nodes({ ...options }));
}
