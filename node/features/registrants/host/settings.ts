import { isIP } from 'node:net';
import { EnvironmentError } from '../../../config/environment-error.ts';
import { registrantLimits } from '../registrant.ts';

function isNetwork(text: string): boolean {
  const [, address = '', prefix = '0'] = /^([\da-f.:]+)(?:\/(\d{1,3}))?$/i.exec(text) ?? [];
  return isIP(address) !== 0 && Number(prefix) <= (isIP(address) === 4 ? 32 : 128);
}

/** Reads the networks in which this node may call registrants. Throws `EnvironmentError`. */
export function readRegistrantNetworks(text: string): string[] {
  const wrong = (problem: string): EnvironmentError =>
    new EnvironmentError('CONCLAVE_REGISTRANT_NETWORKS', problem, '172.18.0.0/16,10.0.4.7');
  const networks = text.split(/[\s,]+/).filter((network) => network !== '');
  const other = networks.find((network) => !isNetwork(network));
  if (other !== undefined) throw wrong(`has "${other}", which is neither an IP address nor a network in CIDR notation`);
  const { networksMax } = registrantLimits;
  if (networks.length > networksMax) throw wrong(`has more than ${networksMax} networks`);
  return networks;
}
