import type { IncomingMessage } from 'node:http';
import { OutgoingHttp } from '../../outgoing/outgoing-http.ts';
import type { Variables } from '../../outgoing/proxy.ts';
import { Refusal } from './refusal.ts';

/** A model may think for a long time before its first word. */
const silentMsMax = 30 * 60_000;

/** The connections to providers. */
export class Upstream extends OutgoingHttp {
  constructor(variables: Variables) {
    super(variables, silentMsMax);
  }
}

const answerLengthMax = 64 * 1024 * 1024;

/** Passes on the text of an answer as it comes. Rejects if the connection breaks. */
export async function readPieces(answer: IncomingMessage, take: (text: string) => void): Promise<void> {
  let length = 0;
  for await (const text of answer.setEncoding('utf8') as AsyncIterable<string>) {
    length += text.length;
    if (length > answerLengthMax)
      throw new Refusal(413, 'answer_too_large', "The provider's answer has more than 64 MiB. Ask for less at once.");
    take(text);
  }
}

export async function readText(answer: IncomingMessage): Promise<string> {
  const pieces: string[] = [];
  await readPieces(answer, (text) => pieces.push(text));
  return pieces.join('');
}
