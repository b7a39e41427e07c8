import { isIP } from 'node:net';
import { InvalidArgumentError } from 'commander';

/** Adds networks, separated by commas, to those before them. Nodes refuse a wrong one only after they were made. */
export function withNetworks(text: string, before: readonly string[] = []): string[] {
  const networks = text.split(',').filter((network) => network !== '');
  for (const network of networks) {
    const [address = '', prefix = '0', ...more] = network.split('/');
    const fits = /^\d+$/.test(prefix) && Number(prefix) <= (isIP(address) === 4 ? 32 : 128);
    if (isIP(address) === 0 || !fits || more.length > 0)
      throw new InvalidArgumentError('Give networks or addresses, such as 172.18.0.0/16 or 10.0.4.7.');
  }
  return [...before, ...networks];
}
