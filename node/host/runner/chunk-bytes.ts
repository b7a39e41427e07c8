/** Chunk size of a large state or change on its way to or from a thread, bytes. Each turn handles one chunk. */
export const chunkBytes = 128 * 1024;
