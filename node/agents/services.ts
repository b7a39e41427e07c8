import type { Decision } from '../../strategies/strategy.ts';
import type { LoadBoard } from '../kernel/membership/load-board.ts';
import type { Autonomy } from './branches/autonomy.ts';
import type { DeletionGuard } from './controllers/deletion-guard.ts';
import type { Manager } from './controllers/manager.ts';
import type { Hosting } from './hosting/hosting.ts';
import type { MessageHold } from './hosting/message-hold.ts';
import type { AgentToPlace } from './placement/placement.ts';
import type { ReplicaStore } from './replication/replica-store.ts';
import type { CodeProposals } from './requests/code-proposals.ts';
import type { Queries } from './requests/code-queries.ts';
import type { HostRoute } from './requests/host-route.ts';
import type { Views } from './requests/views.ts';

/** What the domain of agents offers to modules. */
export interface AgentServices {
  views: Views;
  /** The instances on this node. */
  hosting: Hosting;
  /** The branches on this node. */
  autonomy: Autonomy;
  /** The leader's controllers. */
  manager: Manager;
  codeProposals: CodeProposals;
  queries: Queries;
  /** The operations on agents that wait at this node, and those at other entry nodes. */
  hostRoute: HostRoute;
  /** Where the leader would place an agent now. */
  preview(agent: AgentToPlace): Decision;
  /** Reviews the unfinished work of the agents that a command would delete. */
  guard: DeletionGuard;
  loads: LoadBoard;
  /** The replicas on this node. */
  replicaStore: ReplicaStore;
  hold: MessageHold;
  /** The code of the types that are built into the program, by name. */
  builtinTypes: ReadonlyMap<string, string> | undefined;
}
