import type { LoadBoard } from '../../node/kernel/membership/load-board.ts';
import { ChangeFeed, Changes } from '../../node/lib/change-feed.ts';

/** A board on which no node has reported its load. */
export const noLoads = {
  of: () => undefined,
  ageMs: () => 0,
  watch: () => new Changes(new ChangeFeed(), () => []),
} as unknown as LoadBoard;
