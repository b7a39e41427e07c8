import { type Check, checkConsistency, checkNode, idPattern } from '../../kernel/interface/operation-check.ts';
import { limits } from '../../kernel/model/settings.ts';
import { type Fields, isObject, isWhole } from '../../lib/json.ts';
import { cutSteps } from './cut/cut.ts';
import { scheduleLimits } from './schedule.ts';

const { textLengthMax, everyMsMin, keepMax } = scheduleLimits;

const isText = (value: unknown): boolean => typeof value === 'string' && value.length <= textLengthMax;
const isId = (value: unknown): boolean => typeof value === 'string' && idPattern.test(value);
const isNumber = (value: unknown): boolean => isWhole(value, 0, Number.MAX_SAFE_INTEGER);
const isTtl = (value: unknown): boolean => isWhole(value, 1, limits.taskTtlMsMax);

function whatIsWrongWithSchedule({ when, to, keep, encrypt, partial }: Fields): string | undefined {
  if (!isObject(when)) return 'time';
  if ('cron' in when ? !isText(when.cron) || !isText(when.timeZone) : !isWhole(when.everyMs, everyMsMin, 2 ** 45))
    return `time: a cron expression, or an interval of at least ${everyMsMin / 1_000} s`;
  if (!isWhole(keep, 1, keepMax)) return `number of backups to keep: 1 to ${keepMax}`;
  return isText(to) && typeof encrypt === 'boolean' && typeof partial === 'boolean' ? undefined : 'schedule';
}

/** The checks of the fields of the operations about taking backups. */
export const backupChecks = {
  backupBegin: (f) => (typeof f.partial === 'boolean' && isTtl(f.ttlMs) ? undefined : 'partial or ttl'),
  backupEnd: (f) => (isText(f.backup) ? undefined : 'backup'),
  backupStep(f) {
    if (f.index !== undefined && !isNumber(f.index)) return 'index';
    const isStep = (cutSteps as readonly unknown[]).includes(f.step) && isText(f.backup) && isTtl(f.ttlMs);
    return isStep && Array.isArray(f.agents) && f.agents.every(isId) ? checkNode(f) : 'step';
  },
  backupPiece: (f) => (isText(f.backup) && isId(f.agent) && isNumber(f.offset) ? checkNode(f) : 'piece'),
  backupSchedule: checkConsistency,
  setBackupSchedule({ schedule }) {
    if (schedule === undefined) return undefined;
    return isObject(schedule) ? whatIsWrongWithSchedule(schedule) : 'schedule';
  },
  recordBackup({ setMs, dueMs, outcome }) {
    if (!isNumber(setMs) || !isNumber(dueMs) || !isObject(outcome)) return 'time';
    const { reason, name, bytes, takenMs, missing } = outcome;
    const isRight = 'reason' in outcome ? isText(reason) : isText(name) && [bytes, takenMs, missing].every(isNumber);
    return isRight ? undefined : 'outcome';
  },
} satisfies Record<string, Check>;
