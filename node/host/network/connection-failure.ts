const causeTexts: Record<string, string> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset',
  EHOSTUNREACH: 'no route to the host',
  ENETUNREACH: 'no route to the network',
  ENOTFOUND: 'the name does not exist',
  EAI_AGAIN: 'the name cannot be resolved',
  AbortError: 'no answer in time',
  TimeoutError: 'no answer in time',
};

/** Says in a few words why a connection failed. */
export function whyNoConnection(error: unknown): string {
  const { code = '', name, message } = error as NodeJS.ErrnoException;
  return causeTexts[code] ?? causeTexts[name] ?? message;
}
