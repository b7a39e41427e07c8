import { useEffect, useState } from 'preact/hooks';
import type { ConclaveError } from '../../sdk/client/errors.ts';
import { type RequestOptions, request } from './request.ts';

/** The latest answer to a request. Both fields are missing at first; after a failure the earlier value stays. */
export interface Answer<T> {
  value?: T;
  error?: ConclaveError;
}

interface AnswerOptions extends Omit<RequestOptions, 'signal'> {
  /** Asks again this long after each answer, while the tab is visible. */
  everyMs?: number;
  /** Asks again at once when this value changes. */
  version?: unknown;
}

/** Sends a request while a component is shown, and draws the component again with each answer. */
export function useAnswer<T>(path: string, { everyMs, version, ...options }: AnswerOptions = {}): Answer<T> {
  const key = JSON.stringify([path, options.body]);
  const [last, setLast] = useState<Answer<T> & { key: string }>();
  useEffect(() => {
    const stop = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    const ask = async (): Promise<void> => {
      const answer: Answer<T> = await request<T>(path, { ...options, signal: stop.signal }).then(
        (value) => ({ value }),
        (error: ConclaveError) => ({ error }),
      );
      if (stop.signal.aborted) return;
      setLast((before) => ({ ...(answer.error && before?.key === key && before), ...answer, key }));
      if (everyMs !== undefined) askLater();
    };
    const askLater = (): void => {
      timer = setTimeout(() => (document.hidden ? askLater() : void ask()), everyMs);
    };
    void ask();
    return () => {
      stop.abort();
      clearTimeout(timer);
    };
  }, [key, everyMs, version]);
  return last?.key === key ? last : {};
}
