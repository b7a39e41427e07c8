import type { NodeId } from '../../kernel/wire/message.ts';

/** An address at which another node answered is not dialled for the member for this time: each try costs a handshake. */
const replacedPauseMs = 30_000;

export const isLoopback = (address: string): boolean => /^\/(ip4\/127\.|ip6\/::1\/)/.test(address);

/** What earlier dials have shown of a member that announces this list. */
interface Tried {
  list: string;
  /** The address at which the member answered last. */
  answered?: string;
  /** Where the search among all addresses goes on. */
  untried?: string;
  /** Whether the next dial goes on with the search, although an address has answered before. */
  searches?: boolean;
}

/**
 * Chooses the addresses at which members are dialled. An address that never answers cannot be told from a slow handshake,
 * so each has the whole time limit of a dial, and a later dial goes on where one ran out of time. Every second dial begins
 * with the address that answered last, since that one is silent too during a partition.
 */
export class MemberAddresses {
  readonly #tried = new Map<NodeId, Tried>();
  readonly #replaced = new Set<string>();

  /** Returns the addresses for a dial: in the announced order, with loopback last, from the one whose turn it is. */
  inOrder(node: NodeId, announced: readonly string[]): string[] {
    const sorted = announced.toSorted((a, b) => Number(isLoopback(a)) - Number(isLoopback(b)));
    const { answered, untried, searches } = this.#triedOf(node, announced);
    const first = searches ? untried : (answered ?? untried);
    const from = first === undefined ? 0 : sorted.indexOf(first);
    const rotated = [...sorted.slice(from), ...sorted.slice(0, from)];
    return rotated.filter((address) => !this.#replaced.has(`${node} ${address}`));
  }

  onAnswered(node: NodeId, announced: readonly string[], address: string): void {
    if (announced.length > 1) this.#tried.set(node, { list: announced.join(), answered: address });
  }

  /** Notes that a dial ran out of time before it came to the address `next`. */
  onTimeUp(node: NodeId, announced: readonly string[], next: string): void {
    const tried = this.#triedOf(node, announced);
    const hasSearched = tried.searches || tried.answered === undefined;
    this.#tried.set(node, { ...tried, untried: hasSearched ? next : (tried.untried ?? next), searches: !hasSearched });
  }

  #triedOf(node: NodeId, announced: readonly string[]): Tried {
    const tried = this.#tried.get(node);
    const list = announced.join();
    return tried?.list === list ? tried : { list };
  }

  /** Notes that another node answered at an address of a member. */
  onReplaced(node: NodeId, address: string): void {
    const key = `${node} ${address}`;
    this.#replaced.add(key);
    setTimeout(() => this.#replaced.delete(key), replacedPauseMs).unref();
  }

  forget(node: NodeId): void {
    this.#tried.delete(node);
  }
}
