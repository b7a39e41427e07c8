import { LineSplitter } from '../../../../sdk/flow/line-splitter.ts';
import type { LineChannel } from '../../../host/json-rpc/line-channel.ts';
import { isNotification, readMessage } from '../../../host/json-rpc/process-protocol.ts';
import type { GuardedClient } from './guarded-client.ts';
import type { Session } from './session.ts';

/** Limits of the calls whose answer nobody waits for. */
const aside = { timeoutMs: 1_000, bytesMax: 4_096 };
const refusals: Readonly<Record<number, string>> = {
  401: 'it does not accept the signature of the call',
  404: 'it does not serve this type of agent',
  409: 'it has a later session of the agent',
  410: 'it has forgotten the agent',
};

/** A session over HTTP: each line is a `POST`, whose answer has the progress of the task and then the response. */
export class HttpChannel implements LineChannel {
  readonly #client: GuardedClient;
  readonly #session: Session;
  readonly #lineBytesMax: number;

  constructor(client: GuardedClient, session: Session, lineBytesMax: number) {
    this.#client = client;
    this.#session = session;
    this.#lineBytesMax = lineBytesMax;
  }

  send(line: string): void {
    if (isNotification(line)) void this.#tell('POST', line);
    else this.#ask(line).catch((error: Error) => this.#session.lose(error.message));
  }

  end(): Promise<void> {
    this.#session.end();
    return this.#tell('DELETE', '');
  }

  #call(method: string, body: string) {
    return { method, body, headers: { 'content-type': 'application/json', ...this.#session.signature(method, body) } };
  }

  /** A lost `cancel` is covered by the time limit of the task, and a lost end by the agent's next session. */
  async #tell(method: string, body: string): Promise<void> {
    await this.#client.request(this.#session.url, { ...this.#call(method, body), ...aside }).catch(() => {});
  }

  async #ask(line: string): Promise<void> {
    const session = this.#session;
    session.onRequest();
    const response = await this.#client.stream(session.url, { ...this.#call('POST', line), signal: session.signal });
    const { statusCode: status = 0 } = response;
    if (status !== 200) return session.lose(refusals[status] ?? `it answered with status ${status}`);
    let answer: string | undefined;
    const lines = new LineSplitter(this.#lineBytesMax, {
      line(next) {
        if (answer !== undefined) session.fail('it sent more after its answer');
        else if (isProgress(next)) session.onLine(next);
        else answer = next;
      },
      tooLong: (reason) => session.fail(reason),
    });
    for await (const chunk of response as AsyncIterable<Buffer>) lines.take(chunk);
    lines.end();
    // The answer is passed on last, so that the request which follows finds the connection free.
    if (answer === undefined) session.lose('it ended the call without an answer');
    else session.onLine(answer);
  }
}

/** Most answers are told apart without parsing them twice. */
const isProgress = (line: string): boolean => line.includes('"progress"') && readMessage(line)?.kind === 'progress';
