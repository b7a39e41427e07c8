import type { NodeId } from '../../kernel/wire/message.ts';

// A type may have code that is part of the node's program, and then its agents need no thread. The first line of its source
// names the module that has the code, and carries the type's settings.

/** What a module says about its node code. */
export interface NodeCode {
  /** The code answers `windDown.question` once it has no work outside of tasks that a move would repeat. */
  windsDown?: true;
  /** The code answers `unfinishedQuery`. */
  reportsWork?: true;
  /**
   * A group that shrinks without force does not delete its surplus agents. They leave the group, no address of a type or
   * topic means them any more, and the module deletes each when it has nothing left.
   */
  retires?: true;
  /** The state refers to blobs, which the code lists for their garbage collection. */
  refersToBlobs?: true;
  /** Why its agents cannot move to another cluster, beginning with "it". */
  whyPinned?: string;
  /** Why its agents cannot have branches. */
  whyNotAutonomous?: string;
}

/** A type with node code, with its agents from the oldest to the youngest. */
export interface NodeCodeType {
  type: string;
  source: string;
  /**
   * `created`: log index. `host`: undefined unless the agent answers. `firstCreated`: only for an agent that was restored,
   * the log index of its first creation, or 0 if that is no longer known. `isClosed`: its deletion is being decided.
   * `isInert`: a paused copy of another agent. `retiredAt`: as in `AgentRecord`.
   */
  agents: {
    id: string;
    created: number;
    firstCreated?: number;
    host: NodeId | undefined;
    isClosed?: true;
    isInert?: true;
    retiredAt?: number;
  }[];
}

/** The marks are listed, since a user's stored module may begin with any other such comment. */
const mark = /^\/\/conclave:(flows|blobs|hub|observability) /;

/** The name of the module whose code runs the agents of this source; undefined for users' own code. */
export const nodeCodeOf = (source: string): string | undefined => mark.exec(source)?.[1];

/** The second line fails if the source is run as a module. */
export const nodeCodeSource = (code: string, settings: object): string =>
  `//conclave:${code} ${JSON.stringify(settings)}\nthrow new Error('this runtime has no ${code}');`;

/** The settings in a source from `nodeCodeSource`, not validated. Throws `SyntaxError` if they are no JSON. */
export const settingsIn = (source: string): unknown =>
  JSON.parse(source.slice(source.indexOf(' ') + 1).split('\n', 1)[0] ?? '');

/** How node code that `windsDown` finishes its open calls before a planned move or stop: see `WindDown`. */
export const windDown = {
  question: '{"kind":"windDown"}',
  /** The code sends no new call for this long after each such query. */
  leaseMs: 4_000,
  waitMsMax: 120_000,
  /** Stands in place of the id of the task that a move waits for. No task has an id with a space. */
  task: 'model calls',
} as const;
