import type { Applied } from '../../../kernel/state/applied.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { Draft } from '../../../kernel/state/command.ts';
import type { Home } from '../model/home.ts';

/** What an order is applied to. */
export interface OrderScope {
  state: ClusterState;
  home: Home;
  /** The site's built-in code of the type that the order names. */
  builtin: string | undefined;
  /** Applies an ordinary command within the intent's log entry. */
  run(command: Draft): Applied;
}
