import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';

/** `agent` is empty for the agents of a type that share a thread, and so their variables. */
export interface Caller {
  agent: string;
  type: string;
}

/** A step's own key is its agent's key, which has three parts, a dot, and the value of the `StepHeader`. */
export function splitKey(key: string): { agentKey: string; step: string | undefined } {
  const parts = key.split('.');
  return { agentKey: parts.slice(0, 3).join('.'), step: parts.slice(3).join('.') || undefined };
}

/** A key names its agent and is signed with a secret of this process, so no other node or later start takes it. */
export class AgentKeys {
  readonly #secret = randomBytes(32);

  keyOf({ agent, type }: Caller): string {
    const names = Buffer.from(`${type} ${agent}`).toString('base64url');
    return `conclave.${names}.${createHmac('sha256', this.#secret).update(names).digest('base64url')}`;
  }

  /** Undefined unless this process made the key. */
  callerOf(key: string): Caller | undefined {
    const names = Buffer.from(key.split('.')[1] ?? '', 'base64url').toString();
    const [type = '', agent = ''] = names.split(' ');
    const [given, expected] = [Buffer.from(key), Buffer.from(this.keyOf({ agent, type }))];
    return given.length === expected.length && timingSafeEqual(given, expected) ? { agent, type } : undefined;
  }
}
