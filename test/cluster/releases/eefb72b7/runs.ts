/** The number of runs whose step has a result above 4 MiB, which a shard of blobs converts in a step of its own. */
export const blobCount = 5;

/** The runs in `runs.tar.gz`. About ten of their journals are converted in one step. */
export const runs = Array.from({ length: 100 }, (_, at) => ({
  id: `run-${at}`,
  input: { text: `run ${at} `.padEnd(25_000, '.'), times: at < blobCount ? 170 : 1 },
}));
