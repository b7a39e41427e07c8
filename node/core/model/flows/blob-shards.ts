/** The agent type of the shards that keep blobs. Users cannot deploy it, or take the name of one of its agents. */
export const blobsType = 'conclave.blobs';

export const shardsMax = 16;

export const shardName = (shard: number): string => `${blobsType}:${shard}`;

/** Whether this is the name of a shard, or of their type. */
export const isOfBlobs = (name: string): boolean => name === blobsType || name.startsWith(`${blobsType}:`);

const names = Array.from({ length: shardsMax }, (_, shard) => shardName(shard));

/** The number of a shard; undefined for any other agent. */
export const shardOf = (agent: string): number | undefined =>
  names.includes(agent) ? names.indexOf(agent) : undefined;
