/** What the command line has to know of the state directories and the running nodes of release 0.1.0. */

/** The protocol version of nodes whose answers lack the header `x-conclave-protocol`. */
export const unannouncedProtocol = 2;

/** Defaults for `cluster.json`. In the first release, only `up` made keys. */
export const noteDefaults = { madeKeys: true };

/** Selects the engine of a cluster whose `cluster.json` names none. The first release ignored Docker contexts. */
export const unnotedEngineSetting = 'DOCKER_CONTEXT=default';

/**
 * Whether nodes of this protocol version put the network key and the keys of sites' links into every backup. Such nodes
 * refuse the field `unsafe_link_keys`.
 */
export const backsUpAllKeys = (protocol: number | undefined): boolean => protocol === unannouncedProtocol;
