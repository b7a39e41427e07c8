import type { Draft } from '../../node/kernel/state/command.ts';

/** The outcome of a proposal, as far as control loops look at it. */
type Done = (result: never) => void;

/**
 * The methods of `ReplicatedLog` that propose commands, for a test that plays the log: `propose` gets each command, and
 * the function to call when it is applied.
 */
export function proposals<D extends Done>(propose: (draft: Draft, done: D) => void) {
  const keys = new Set<string>();
  const keyOf = (topic: string, name: string): string => `${topic}/${name}`;
  return {
    propose,
    proposeOnce: (topic: string, name: string, draft: Draft, done?: D): void => {
      const key = keyOf(topic, name);
      if (keys.has(key)) return;
      keys.add(key);
      const applied = (result: never): void => {
        keys.delete(key);
        done?.(result);
      };
      propose(draft, applied as D);
    },
    isProposed: (topic: string, name: string): boolean => keys.has(keyOf(topic, name)),
    isGroupChanging: (): boolean => false,
    isPlanProposed: (): boolean => false,
    countProposed: (topic: string): number => [...keys].filter((key) => key.startsWith(`${topic}/`)).length,
  };
}
