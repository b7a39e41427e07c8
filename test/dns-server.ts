import { createSocket } from 'node:dgram';
import { onTestFinished } from 'vitest';

const types = { a: 1, srv: 33 };
const headerBytes = 12;
const nameError = 3;

const words = (...numbers: number[]): Buffer => Buffer.from(numbers.flatMap((one) => [one >> 8, one & 255]));
const nameBytes = (name: string): Buffer =>
  Buffer.concat([...name.split('.'), ''].map((label) => Buffer.from([label.length, ...Buffer.from(label)])));

/** A DNS server, by default on loopback, with A and SRV records (RFC 1035, RFC 2782), until the end of the test. */
export class DnsServer {
  readonly addresses = new Map<string, string[]>();
  readonly services = new Map<string, { name: string; port: number }[]>();
  /** Number of questions about names that it does not have. */
  misses = 0;
  /** `ip:port` */
  address = '';

  static async start(host = '127.0.0.1', port = 0): Promise<DnsServer> {
    const server = new DnsServer();
    const socket = createSocket('udp4', (query, from) => socket.send(server.#answer(query), from.port, from.address));
    await new Promise<void>((bound) => socket.bind(port, host, bound));
    onTestFinished(() => void socket.close());
    server.address = `${host}:${socket.address().port}`;
    return server;
  }

  #answer(query: Buffer): Buffer {
    const labels: string[] = [];
    let at = headerBytes;
    for (let length = query.readUInt8(at++); length > 0; length = query.readUInt8(at++))
      labels.push(query.toString('latin1', at, (at += length)));
    const [name, type] = [labels.join('.').toLowerCase(), query.readUInt16BE(at)];
    const isKnown = this.addresses.has(name) || this.services.has(name);
    if (!isKnown) this.misses += 1;
    // Each record points to the name in the question, and may be cached for 30 s.
    const records = this.#dataOf(name, type).map((data) => [words(0xc00c, type, 1, 0, 30, data.length), data]);
    const header = words(query.readUInt16BE(0), 0x8580 | (isKnown ? 0 : nameError), 1, records.length, 0, 0);
    return Buffer.concat([header, query.subarray(headerBytes, at + 4), ...records.flat()]);
  }

  #dataOf(name: string, type: number): Buffer[] {
    if (type === types.a) return (this.addresses.get(name) ?? []).map((ip) => Buffer.from(ip.split('.').map(Number)));
    const targets = type === types.srv ? (this.services.get(name) ?? []) : [];
    return targets.map((target) => Buffer.concat([words(1, 1, target.port), nameBytes(target.name)]));
  }
}
