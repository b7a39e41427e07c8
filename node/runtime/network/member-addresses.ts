import type { NodeId } from '../../core/wire/message.ts';

/** An address at which another node answered is not dialled for the member for this time: each try costs a handshake. */
const replacedPauseMs = 30_000;

const isLoopback = (address: string): boolean => /^\/(ip4\/127\.|ip6\/::1\/)/.test(address);

/**
 * Chooses the addresses at which members are dialled. An address that never answers cannot be told from a slow handshake,
 * so each has the whole time limit of a dial, and the next dial goes on where the last one ran out of time.
 */
export class MemberAddresses {
  /** The address that a member's next dial begins with, as long as the member announces the same list. */
  readonly #firsts = new Map<NodeId, { list: string; address: string }>();
  readonly #replaced = new Set<string>();

  /** Returns the addresses for a dial: in the announced order, with loopback last, from the member's first address on. */
  inOrder(node: NodeId, announced: readonly string[]): string[] {
    const sorted = announced.toSorted((a, b) => Number(isLoopback(a)) - Number(isLoopback(b)));
    const first = this.#firsts.get(node);
    const from = first?.list === announced.join() ? sorted.indexOf(first.address) : 0;
    const rotated = [...sorted.slice(from), ...sorted.slice(0, from)];
    return rotated.filter((address) => !this.#replaced.has(`${node} ${address}`));
  }

  /** Lets the next dials of a member begin with `address`, which is one of the announced ones. */
  beginWith(node: NodeId, announced: readonly string[], address: string): void {
    if (announced.length > 1) this.#firsts.set(node, { list: announced.join(), address });
  }

  /** Notes that another node answered at an address of a member. */
  onReplaced(node: NodeId, address: string): void {
    const key = `${node} ${address}`;
    this.#replaced.add(key);
    setTimeout(() => this.#replaced.delete(key), replacedPauseMs).unref();
  }

  forget(node: NodeId): void {
    this.#firsts.delete(node);
  }
}
