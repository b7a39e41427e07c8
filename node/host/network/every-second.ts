const listeners = new Set<() => void>();
let timer: NodeJS.Timeout | undefined;

/**
 * Calls a function every second, and returns the function that ends this. All callers share one timer, so an idle process
 * wakes once for them.
 */
export function everySecond(listener: () => void): () => void {
  listeners.add(listener);
  timer ??= setInterval(() => listeners.forEach((each) => each()), 1_000);
  return () => {
    listeners.delete(listener);
    if (listeners.size > 0) return;
    clearInterval(timer);
    timer = undefined;
  };
}
