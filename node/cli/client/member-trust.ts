import { readFile } from 'node:fs/promises';
import { readLayout } from '../../../docker/engines/layout.ts';
import { type Home, writePrivately } from '../local-cluster/home.ts';
import { memberFingerprintsFile } from '../local-cluster/home-certificate.ts';
import { openRequest, readText } from '../local-cluster/http-request.ts';
import { trustMembersOf } from '../local-cluster/trust.ts';

const askedMax = 3;
const answerWithinMs = 1_000;

/**
 * Lets this process accept the certificates of a cluster's members on other hosts. Each member announces its fingerprint
 * in the log, and the nodes of this state directory, which are trusted already, list them. The state directory keeps the
 * last list for the time when its own nodes are down.
 */
export async function trustMembers(home: Home, ownNodes: () => Promise<readonly string[]>): Promise<void> {
  const { joinAddress } = await home.hostSettings();
  if (joinAddress === undefined && (await readLayout(home.directory)) === undefined) return;
  const file = memberFingerprintsFile(home.directory);
  const stored = await readFile(file, 'utf8').catch(() => '');
  const current = await ownNodes()
    .then(askFingerprints)
    .catch(() => stored);
  // The state directory may be read-only, or another command may be writing the same list.
  if (current !== stored) await writePrivately(file, current).catch(() => {});
  trustMembersOf(home.directory, current.split('\n'));
}

/** Returns the list of the first node that answers, one fingerprint in each line. */
async function askFingerprints(nodes: readonly string[]): Promise<string> {
  const answered = new AbortController();
  const signal = AbortSignal.any([answered.signal, AbortSignal.timeout(answerWithinMs)]);
  const ask = async (node: string): Promise<string> => {
    const answer = await openRequest(`${node}/health/fingerprints`, { signal });
    const text = await readText(answer);
    if (answer.statusCode !== 200) throw new Error(text);
    return (JSON.parse(text) as { fingerprints: string[] }).fingerprints.join('\n');
  };
  return Promise.any(nodes.slice(0, askedMax).map(ask)).finally(() => answered.abort());
}
