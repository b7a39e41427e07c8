import { Client } from '../../../sdk/client/client.ts';
import { ConclaveError } from '../../../sdk/client/errors.ts';
import type { ConnectOptions, connect as declared, NodeClient } from '../../../sdk/client/in-node.ts';
import { Nodes, type NodesOptions } from '../../../sdk/client/nodes.ts';
import { readAddresses, readToken } from '../client/access.ts';
import { trustMembers } from '../client/member-trust.ts';
import { homeDirectory, openHome } from '../local-cluster/home.ts';
import { trustHome } from '../local-cluster/home-certificate.ts';
import { checkedTransport, keptConnections } from '../local-cluster/http-request.ts';
import { signer } from '../local-cluster/token.ts';
import { readAuthorities, readFingerprints } from '../local-cluster/trust.ts';
import { loadCommandLine } from './command-line.ts';

export * from '../../../sdk/client/exports.ts';

/** An empty variable is as good as none. */
const variable = (name: string): string | undefined => process.env[name] || undefined;

async function find(options: ConnectOptions): Promise<NodesOptions> {
  const { name = 'conclave', nodes = variable('CONCLAVE_ADMIN'), token = variable('CONCLAVE_TOKEN') } = options;
  const { tlsFingerprint = variable('CONCLAVE_TLS_FINGERPRINT'), tlsCa = variable('CONCLAVE_TLS_CA') } = options;
  const trust = {
    fingerprints: tlsFingerprint === undefined ? [] : readFingerprints(tlsFingerprint),
    ca: tlsCa === undefined ? undefined : readAuthorities(tlsCa),
  };
  const isTrustGiven = (tlsFingerprint ?? tlsCa) !== undefined;
  const home = homeDirectory(name);
  const bearer = typeof token === 'string' ? readToken(token) : (token ?? (await signer(openHome(home))));
  const isHttps = (await trustHome(home)) !== undefined;
  const ownNodes = async (): Promise<string[]> =>
    (await loadCommandLine()).localAddresses(name, isHttps, { withStopped: true });
  const addresses = nodes === undefined ? await ownNodes() : readAddresses(String(nodes), isTrustGiven);
  if (nodes !== undefined && !isTrustGiven) await trustMembers(openHome(home), ownNodes);
  const fetch = options.fetch ?? checkedTransport({ trust, agent: keptConnections });
  return { ...options, nodes: addresses, token: bearer, fetch };
}

export const connect: typeof declared = async (options = {}) => {
  const nodes = new Nodes(
    await find(options).catch((cause: Error) => {
      throw new ConclaveError('notConnected', cause.message, { cause });
    }),
  );
  const deploy: NodeClient['deploy'] = async (folder, settings = {}) => {
    const { deployFolder } = await loadCommandLine();
    return deployFolder(nodes, folder, settings).catch((cause: Error) => {
      // The class is that of the other bundle.
      throw cause.name === 'UsageError' ? new ConclaveError('codeInvalid', cause.message, { cause }) : cause;
    });
  };
  return Object.assign(new Client(nodes), { deploy });
};
