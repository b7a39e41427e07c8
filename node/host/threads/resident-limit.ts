/**
 * Limit for the resident memory of the process that threads run in. The allocator keeps much of the memory of a thread
 * that has ended, and the remaining agents must not be charged for it.
 */
export class ResidentLimit {
  #highestSumMb = 0;
  #endedThreads = 0;
  /**
   * Most that ended threads can have left behind: the smallest size of the process since the last one ended. It is never
   * above the highest sum, or else threads that come and go would hide any growth.
   */
  #leftMb = 0;

  /**
   * Takes a measurement and returns the limit, MB. `sumMb`: what the process may have for its present threads.
   * `endedThreads`: the number of threads that were ever told to end.
   */
  next(residentMb: number, sumMb: number, endedThreads: number): number {
    this.#highestSumMb = Math.max(this.#highestSumMb, sumMb);
    if (endedThreads !== this.#endedThreads) this.#leftMb = this.#highestSumMb;
    this.#endedThreads = endedThreads;
    this.#leftMb = Math.min(this.#leftMb, Math.ceil(residentMb));
    return sumMb + this.#leftMb;
  }
}
