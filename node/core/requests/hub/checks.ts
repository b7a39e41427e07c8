import { callLimits } from '../../hub/operations.ts';
import { type Check, checkConsistency, checkNode, checkRead, idPattern } from '../../interface/operation-check.ts';
import { limits } from '../../model/settings.ts';
import { isObject, isWhole } from '../../primitives/plain-json.ts';

const methods: readonly unknown[] = ['GET', 'POST', 'PUT', 'DELETE'];
const isText = (value: unknown): value is string => typeof value === 'string';

export const checkInboxes: Check = (f) =>
  f.topic === undefined || (isText(f.topic) && idPattern.test(f.topic)) ? checkConsistency(f) : 'topic';

export const checkNextStep: Check = (f) => (isWhole(f.sequence, 0, Number.MAX_SAFE_INTEGER) ? checkRead(f) : 'step');

export const checkNodeCall: Check = (f) => {
  if (!isWhole(f.ttlMs, 1, limits.taskTtlMsMax)) return 'ttl';
  if (!isObject(f.call)) return 'call';
  const { method, url, headers, body, address } = f.call;
  if (!methods.includes(method) || !isText(url) || !url.startsWith('/') || !isText(address)) return 'call';
  if (!isObject(headers) || !Object.values(headers).every(isText)) return 'header';
  const { requestBytesMax } = callLimits;
  const fits = body instanceof Uint8Array && body.byteLength <= requestBytesMax;
  return fits ? checkNode(f) : `body: at most ${requestBytesMax} bytes`;
};
