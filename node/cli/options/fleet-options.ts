import { isIP } from 'node:net';
import { type Command, InvalidArgumentError, Option } from 'commander';
import type { GivenEngine } from '../../../docker/engines/engine-records.ts';
import type { JoinAddress } from '../../../docker/fleet.ts';
import { joinAddressText, joinPortDefault } from '../../../docker/join-address.ts';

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

/** Default time limit of `up` and `join`. */
export const upTimeoutS = 60;

/**
 * Adds an interpreter to those before it. Nodes refuse a path that is not absolute, but only after they were made. An
 * empty text removes the interpreters of a node.
 */
function withInterpreter(text: string, before: readonly string[] = []): string[] {
  if (text === '' || /^[^=]+=\//.test(text)) return [...before, text];
  throw new InvalidArgumentError('Give a name and an absolute path, such as python3=/usr/bin/python3.');
}

/** Parses `host`, `host:port` or `[IPv6 address]:port`. */
export function joinAddressOf(text: string): JoinAddress {
  const [, inBrackets, plain, digits] =
    /^(?:\[([\da-f:.]+)\]|([a-z\d][\w.-]{0,252}))(?::(\d{1,5}))?$/i.exec(text.trim()) ?? [];
  const host = inBrackets ?? plain ?? '';
  const port = Number(digits ?? joinPortDefault);
  if (host === '0.0.0.0' || host === '::')
    throw new InvalidArgumentError('Give the address at which other hosts reach this one, not one to listen on.');
  const isName = inBrackets === undefined && !/^[\d.]*$/.test(host);
  if ((isName || isIP(host) !== 0) && port >= 1 && port <= 65_535) return { host, port };
  throw new InvalidArgumentError(
    'Give a host and a port, such as host-1.example:7000, 10.0.0.5:7000 or [fd00::5]:7000.',
  );
}

/** The option of rolling changes for clusters in which some agent has only one place to run. */
export const allowPauseOption = (): Option =>
  new Option('--allow-pause', 'also restart a node that cannot be drained; tasks wait or fail meanwhile');

export const pullOption = (): Option =>
  new Option('--pull <when>', 'in Docker: whether to pull images that the engine lacks').choices(['missing', 'never']);

/** Checks `port` or `host:port`. */
function siteAddressOf(text: string): string {
  if (/:\d+$/.test(text)) return joinAddressText(joinAddressOf(text));
  if (/^\d+$/.test(text) && Number(text) >= 1 && Number(text) <= 65_535) return String(Number(text));
  throw new InvalidArgumentError('Give a port, or a host and a port, such as 7100 or host-1.example:7100.');
}

/** Adds an engine, written as `<address of the engine>[,address=<host[:port]>]`, to those before it. */
export function withEngine(text: string, before: readonly GivenEngine[] = []): GivenEngine[] {
  const [, host, address] = /^((?:ssh|tcp|unix):\/\/[^,\s]*)(?:,address=(.*))?$/.exec(text) ?? [];
  if (host === undefined)
    throw new InvalidArgumentError('Give an engine such as ssh://user@host-1, or tcp://host-2:2376,address=10.0.0.12.');
  if (before.some((other) => other.host === host)) throw new InvalidArgumentError('Give each engine once.');
  return [...before, { host, address: address === undefined ? undefined : joinAddressOf(address) }];
}

export const forgetHostOption = (): Option =>
  new Option('--forget-host <engine...>', 'go on without an engine of "--host" that is gone for good');

/** Adds the options that say what nodes run in, which `up` and `join` share. */
export function withFleetOptions(command: Command): Command {
  return command
    .option('--https', 'serve the API over HTTPS even if only this machine reaches it')
    .option('--unsafe-plain-http', 'serve the API without HTTPS even if other machines reach it')
    .option('--processes', 'run the nodes as local processes, not in containers')
    .option('--docker', 'run the nodes in containers, or fail')
    .option('--base <image>', 'in Docker: base image of the nodes, with Node and the programs that agents need')
    .addOption(pullOption())
    .option(
      '--interpreters <name=path...>',
      'programs that may run agents as processes, with their paths on the nodes',
      withInterpreter,
    )
    .option(
      '--containers <image...>',
      'images that may run as agents; gives the nodes access to the Docker engine, which equals root access',
    )
    .option(
      '--registrant-networks <cidr...>',
      'networks in which the nodes may call containers that register',
      withNetworks,
    )
    .option(
      '--discover <network...>',
      'Docker networks whose labelled containers may run agents; gives the nodes access to the engine',
    )
    .option(
      '--site-address <[host:]port>',
      'open a port that takes only the links of remote sites; further nodes get the next ports',
      siteAddressOf,
    )
    .option('--earlier-api', "also serve the earlier system's API, for its clients")
    .option('--no-earlier-api', 'no longer serve it')
    .option(
      '--expose',
      'serve the API over HTTPS on all addresses of this machine, so that containers and other hosts reach it',
    );
}
