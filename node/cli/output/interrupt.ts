/**
 * npm forwards a Ctrl-C that its command already got from the terminal. A signal so soon after the first is the same
 * Ctrl-C.
 */
const echoMs = 500;
/** Exit code that shells report for an end by SIGINT. */
const exitCode = 130;

/**
 * Calls `interrupt` on Ctrl-C instead of ending the process; a second Ctrl-C ends it at once. Applies until the
 * result is disposed.
 */
export function onInterrupt(interrupt: () => void): DisposableStack {
  let echoUntilMs: number | undefined;
  const hear = (): void => {
    const nowMs = performance.now();
    if (echoUntilMs === undefined) {
      echoUntilMs = nowMs + echoMs;
      interrupt();
    } else if (nowMs >= echoUntilMs) process.exit(exitCode);
  };
  const remove = (): void => void process.removeListener('SIGINT', hear);
  process.on('SIGINT', hear);
  const listening = new DisposableStack();
  listening.defer(() => {
    // The work may end before npm forwards the signal, which would then end the process before its last output.
    if (echoUntilMs === undefined) remove();
    else setTimeout(remove, Math.max(0, echoUntilMs - performance.now())).unref();
  });
  return listening;
}
