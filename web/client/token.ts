import { signal } from '@preact/signals';

const storageKey = 'conclave-token';

/** The bearer token. It is kept for this tab only, so that a reload does not log out. */
export const token = signal<string | undefined>(sessionStorage.getItem(storageKey) ?? undefined);

/** Why the node refused the last token. */
export const tokenRefusal = signal<string | undefined>(undefined);

export function logIn(given: string): void {
  sessionStorage.setItem(storageKey, given);
  tokenRefusal.value = undefined;
  token.value = given;
}

export function logOut(refusal?: string): void {
  sessionStorage.removeItem(storageKey);
  tokenRefusal.value = refusal;
  token.value = undefined;
}
