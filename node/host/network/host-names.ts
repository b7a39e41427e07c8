import { type LookupAddress, lookup, type SrvRecord } from 'node:dns';
import { resolveSrv } from 'node:dns/promises';
import type { LookupFunction } from 'node:net';

type Resolve = (
  name: string,
  options: { all: true },
  answer: (error: Error | null, found: LookupAddress[]) => void,
) => void;

/** A lookup that takes longer is answered with the last known addresses of the name, if there are any. */
const patienceMs = 300;
const namesMax = 2_000;

interface Name {
  /** Addresses from the last successful lookup. */
  known: LookupAddress[];
  /** The last lookup was slow: most likely the name no longer exists. */
  isSlow: boolean;
  isUnderWay: boolean;
  waiting: Set<(error: Error | null, found: LookupAddress[]) => void>;
}

/**
 * Resolves the host names of nodes. Where DNS servers do not answer, the system resolver takes many seconds to report
 * an unknown name, and it runs only two lookups at a time: the names of a few stopped nodes would block all others. So
 * a name has at most one lookup in progress, slow names are looked up one after the other, and a slow lookup falls back
 * to the last known addresses.
 */
export class HostNames {
  readonly #resolve: Resolve;
  /** Returns the SRV records of a name. Rejects if there are none. */
  readonly findService: (name: string) => Promise<SrvRecord[]>;
  readonly #names = new Map<string, Name>();
  /** Settles when all queued lookups of slow names are done. */
  #slow: Promise<void> = Promise.resolve();

  constructor(resolve: Resolve = lookup, findService: HostNames['findService'] = resolveSrv) {
    this.findService = findService;
    this.#resolve = resolve;
  }

  /** A replacement for `dns.lookup`. */
  readonly lookup: LookupFunction = (host, { all, family }, answer) => {
    const name = this.#nameOf(host);
    const done = (error: Error | null, found: LookupAddress[]): void => {
      clearTimeout(timer);
      name.waiting.delete(done);
      const usable = (found.length > 0 ? found : name.known).filter((one) => !family || one.family === family);
      const [first] = usable;
      if (first === undefined) answer(error ?? new Error(`${host} has no such address`), '');
      else if (all) answer(null, usable);
      else answer(null, first.address, first.family);
    };
    const timer = setTimeout(() => {
      name.isSlow = true;
      if (name.known.length > 0) done(null, name.known);
    }, patienceMs);
    name.waiting.add(done);
    if (!name.isUnderWay) this.#find(host, name);
  };

  /** Returns all IPv4 and IPv6 addresses of a name. Rejects if there are none. */
  find(host: string): Promise<LookupAddress[]> {
    return new Promise((resolve, reject) => {
      this.lookup(host, { all: true }, (error, found) =>
        error === null ? resolve(found as LookupAddress[]) : reject(error),
      );
    });
  }

  #nameOf(host: string): Name {
    const name = this.#names.get(host) ?? { known: [], isSlow: false, isUnderWay: false, waiting: new Set() };
    this.#names.delete(host);
    this.#names.set(host, name);
    const [oldest] = this.#names.keys();
    if (this.#names.size > namesMax && oldest !== undefined) this.#names.delete(oldest);
    return name;
  }

  #find(host: string, name: Name): void {
    name.isUnderWay = true;
    const find = (): Promise<void> =>
      new Promise((over) => {
        const begunMs = performance.now();
        this.#resolve(host, { all: true }, (error, found) => {
          name.isUnderWay = false;
          name.isSlow = performance.now() - begunMs > patienceMs;
          if (error === null) name.known = found;
          // The name does not exist, so its last addresses may belong to another host by now.
          else if ((error as NodeJS.ErrnoException).code === 'ENOTFOUND') name.known = [];
          for (const done of name.waiting) done(error, error === null ? found : []);
          over();
        });
      });
    if (name.isSlow) this.#slow = this.#slow.then(find);
    else void find();
  }
}
