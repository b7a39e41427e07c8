/** Thrown for an invalid setting, before anything is started or written. */
export class EnvironmentError extends Error {
  /** The variable and what is wrong with it, for a node that runs already. */
  readonly problem: string;

  /** `next`: an example of a valid value, or what else to do. */
  constructor(name: string, problem: string, next: string | { advice: string }) {
    const advice = typeof next === 'string' ? `Set it, for example: ${name}=${next}` : next.advice;
    super(`${name} ${problem}. Nothing was started. ${advice}`);
    this.name = 'EnvironmentError';
    this.problem = `${name} ${problem}`;
  }
}

const shownMax = 80;

/** Quotes a value for an error message, on one line and cut to a readable length. */
export const quoted = (text: string): string =>
  JSON.stringify(text.length > shownMax ? `${text.slice(0, shownMax)}…` : text);
