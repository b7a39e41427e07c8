import { isAbsolute } from 'node:path';
import { everyType, type Grant, imagePattern, interpreterPattern } from '../agents/model/agent-type.ts';
import { namePattern } from '../agents/model/constraints.ts';
import { idPattern } from '../kernel/interface/checks.ts';
import { labelPattern, nameText, nodeNamePattern, nodeNameRule, whatIsWrongWithName } from '../lib/name-text.ts';
import { quoted } from './environment-error.ts';
import { toAnnouncedAddress, toDnsServer, toJoinAddress, toListenAddress } from './peer-address.ts';
import { anyText, type Form, textWhere } from './setting.ts';

export const file = anyText('file');
export const directory = anyText('directory');
export const socketPath = textWhere('absolute path', isAbsolute, () => 'is no absolute path');

export const nodeName = textWhere('name', nodeNamePattern, `not ${nodeNameRule}`);

/** A name in any script that the operator chose, in its normal form. */
export const freeName: Form<string> = {
  type: 'name',
  parse: (text) => (whatIsWrongWithName(nameText(text)) === undefined ? nameText(text) : undefined),
  problem: (text) => `has ${quoted(nameText(text))}, which ${whatIsWrongWithName(nameText(text))}`,
};

export const listenAddress: Form<string> = {
  type: 'multiaddrs',
  parse: toListenAddress,
  problem: 'not a multiaddr of a host and a TCP port',
};

export const announcedAddress: Form<string> = { ...listenAddress, parse: toAnnouncedAddress };

export const joinAddress: Form<string> = {
  type: '`host:port`, multiaddrs or `srv:<name>`',
  parse: toJoinAddress,
  problem: 'neither host:port nor a multiaddr of a host and a TCP port, nor srv:<name>',
};

export const dnsServer: Form<string> = {
  type: '`ip` or `ip:port`',
  parse: toDnsServer,
  problem: 'not an IP address, with or without a port',
};

export const origin = textWhere(
  'origins',
  (text) => URL.parse(text)?.origin === text,
  'not the scheme, host and port of a page and nothing behind them',
);

export const label = textWhere(
  '`key` or `key=value`',
  labelPattern,
  'not a name of up to 63 letters from a to z, digits, dots, dashes, underscores and slashes, perhaps with = and a value of the same kind',
);

export const agentType = textWhere(
  'agent types',
  idPattern,
  'not the name of an agent type: up to 128 letters from a to z, digits, dots, dashes, underscores and colons',
);

/** The unit of the resource `cpu` is a thousandth of a core. */
export const perCore = 1_000;

export const resource: Form<[name: string, amount: number]> = {
  type: '`name=amount`',
  parse(part) {
    const [name = '', text = ''] = part.split(/=(.*)/s);
    const amount = name === 'cpu' ? Math.round(Number(text) * perCore) : Number(text);
    const isValid = namePattern.test(name) && text !== '' && Number.isSafeInteger(amount) && amount >= 0;
    return isValid ? [name, amount] : undefined;
  },
  problem: 'not the name of a resource and how much there is of it',
};

export const interpreter: Form<[name: string, path: string]> = {
  type: '`name=/absolute/path`',
  parse(part) {
    const [name = '', path = ''] = part.split(/=(.*)/s);
    return interpreterPattern.test(name) && isAbsolute(path) ? [name, path] : undefined;
  },
  problem: 'not a name and the absolute path of a program',
};

export const image = textWhere('images', imagePattern, 'not the reference of an image');

export const containerOwner = textWhere(
  'name',
  /^[A-Za-z0-9][A-Za-z0-9._/-]{0,127}$/,
  'not up to 128 letters, digits, dots, dashes and slashes',
);

export const grant: Form<Grant> = {
  type: '`type=/path` or `type=/path:rw`',
  parse(part) {
    const [, type = '', path = '', mode] = /^([^=]*)=(.*?)(?::(ro|rw))?$/s.exec(part) ?? [];
    const isValid = (type === everyType || idPattern.test(type)) && isAbsolute(path);
    return isValid ? { type, path, isWritable: mode === 'rw' } : undefined;
  },
  problem: `not an agent type or ${everyType}, and an absolute path`,
};
