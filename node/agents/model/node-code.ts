/**
 * Some types have code that is part of the node's program: the journal of flows, and the store of blobs. Their agents
 * need no thread. The source of such a type begins with a line that names the code and carries its settings.
 */
export const nodeCodes = ['flows', 'blobs'] as const;
export type NodeCode = (typeof nodeCodes)[number];

const markOf = (code: NodeCode): string => `//conclave:${code} `;

/** The part of the node's program that runs the agents of this source; undefined for users' own modules. */
export const nodeCodeOf = (source: string): NodeCode | undefined =>
  nodeCodes.find((code) => source.startsWith(markOf(code)));

/** The second line is for a program that takes the source for a module. */
export const nodeCodeSource = (code: NodeCode, settings: object): string =>
  `${markOf(code)}${JSON.stringify(settings)}\nthrow new Error('this runtime has no ${code}');`;

/** The settings in a source from `nodeCodeSource`, not validated. Throws `SyntaxError` if they are no JSON. */
export const settingsIn = (source: string): unknown =>
  JSON.parse(source.slice(source.indexOf(' ') + 1).split('\n', 1)[0] ?? '');

/** How the core lets a flow agent finish its model calls before a planned move or stop: see `hosting/wind-down.ts`. */
export const windDown = {
  question: '{"kind":"windDown"}',
  /** The code sends no new call for this long after each such query. */
  leaseMs: 4_000,
  waitMsMax: 120_000,
  /** Stands in place of the id of the task that a move waits for. No task has an id with a space. */
  task: 'model calls',
} as const;
