import type { LookupAddress } from 'node:dns';
import { Resolver } from 'node:dns/promises';
import { HostNames } from './host-names.ts';

/** A lookup is repeated by its caller, so it gives up early. */
const limits = { timeout: 1_000, tries: 2 };
/** Codes by which a server says that it knows no such record, as opposed to a failure. */
const unknownCodes: ReadonlySet<unknown> = new Set(['ENOTFOUND', 'ENODATA']);

export const isUnknownName = (error: unknown): boolean => unknownCodes.has((error as NodeJS.ErrnoException).code);

/**
 * Resolves names at these DNS servers, each `ip` or `ip:port`. Without any, the system resolves host names, and its
 * servers are asked for SRV records.
 */
export function namesAt(servers: readonly string[]): HostNames {
  let made: Resolver | undefined;
  const resolver = (): Resolver => {
    if (made !== undefined) return made;
    made = new Resolver(limits);
    if (servers.length > 0) made.setServers(servers);
    return made;
  };
  const findService = (name: string) => resolver().resolveSrv(name);
  if (servers.length === 0) return new HostNames(undefined, findService);
  return new HostNames((name, _options, answer) => {
    addressesOf(resolver(), name).then(
      (found) => answer(null, found),
      (error: Error) => answer(error, []),
    );
  }, findService);
}

/** Rejects like `dns.lookup`: with `ENOTFOUND` only if the servers said of both families that there is no address. */
async function addressesOf(resolver: Resolver, name: string): Promise<LookupAddress[]> {
  const answers = await Promise.allSettled([resolver.resolve4(name), resolver.resolve6(name)]);
  const found = answers.flatMap((answer, at) =>
    answer.status === 'fulfilled' ? answer.value.map((address) => ({ address, family: at === 0 ? 4 : 6 })) : [],
  );
  if (found.length > 0) return found;
  const failures = answers.flatMap((answer) => (answer.status === 'rejected' ? [answer.reason as Error] : []));
  const unknown = Object.assign(new Error(`${name} has no address`), { code: 'ENOTFOUND' });
  throw failures.find((error) => !isUnknownName(error)) ?? unknown;
}
