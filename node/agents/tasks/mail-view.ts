import type { AgentTasksView } from '../../kernel/interface/views.ts';
import { limits } from '../../kernel/model/settings.ts';
import { isListOf, isObject, parseExactly } from '../../lib/json.ts';
import { fromBytes, jsonBytes } from '../../lib/text.ts';
import type { Delivery } from '../model/inspection.ts';
import type { AgentMessage, AwaitedAnswer, Timer } from '../model/mailbox.ts';
import { type MailCounts, type MailTable, type StoredMessage, type TimerOrder } from './mail-table.ts';
import type { ResultTable } from './result-table.ts';

/** A list ends with the entry that brings it to this size. A larger task is left out. */
export const listedBytesMax = 256 * 1024;

/** A page of dead letters ends with the task that brings their payloads to this size. */
const deadLettersReadBytesMax = 16 * 1024 * 1024;

/** `bytes`: the size of `task`, which is `null` if it is too large to be listed. */
type Sized<T> = T & { bytes: number };

/** The first entries of an agent's lists, or the next ones of one list. */
export interface MailPage {
  counts: MailCounts;
  messages: Sized<AgentMessage & { status: Delivery }>[];
  timers: Sized<Timer>[];
  awaited: AwaitedAnswer[];
  deadLetters: Sized<AgentMessage>[];
  /** For each list that has more entries, the cursor after its last one. */
  next: Partial<Record<MailList, string>>;
}

const mailLists = ['messages', 'timers', 'awaited', 'deadLetters'] as const;
type MailList = (typeof mailLists)[number];

/** A cursor is the name of its list and the parts of a key, with `/` between them. No name or id has that character. */
export const cursorPattern = new RegExp(`^(?:${mailLists.join('|')})(?:/[\\w.:~+-]{0,260}){1,4}$`);

interface Listed<T> {
  entry: T;
  key: readonly (string | number)[];
}

/** `after`: one of the cursors in `next`. */
export function mailPageOf(
  table: MailTable,
  wallMs: number,
  statusOf: (message: StoredMessage) => Delivery,
  after?: string,
): MailPage {
  const [only, ...key] = after?.split('/') ?? [];
  const [first, second] = key;
  const next: MailPage['next'] = {};
  const page = <T>(list: MailList, read: () => Iterable<Listed<T>>): T[] => {
    const entries: T[] = [];
    let [bytes, cursor] = [0, ''];
    for (const listed of only === undefined || only === list ? read() : []) {
      if (entries.length >= limits.tasksListedMax || bytes >= listedBytesMax) {
        next[list] = cursor;
        break;
      }
      entries.push(listed.entry);
      bytes += jsonBytes(listed.entry).length;
      cursor = [list, ...listed.key].join('/');
    }
    return entries;
  };
  const shown = (message: StoredMessage): Sized<AgentMessage> => ({
    ...table.whole(message, message.bytes <= listedBytesMax),
    bytes: message.bytes,
  });
  const messages = page('messages', () =>
    table.messages(first === undefined ? undefined : { to: first, position: Number(second) || 0 }).map((message) => ({
      entry: { ...shown(message), status: statusOf(message) },
      key: [message.to, message.position],
    })),
  );
  return {
    counts: table.counts,
    messages: messages.sort((a, b) => a.sequence - b.sequence),
    timers: page('timers', () => timersAfter(table, wallMs, key)),
    awaited: page('awaited', () => table.awaited(first).map((entry) => ({ entry, key: [entry.id] }))),
    deadLetters: page('deadLetters', () =>
      table.deadLetters(first).map((one) => ({ entry: shown(one), key: [one.id] })),
    ),
    next,
  };
}

/** Reads a page from its JSON. Throws if that has another form. */
export function readMailPage(bytes: Uint8Array): MailPage {
  const page = parseExactly(fromBytes(bytes));
  const isPage =
    isObject(page) &&
    [page['counts'], page['next']].every(isObject) &&
    mailLists.every((list) => isListOf(page[list], limits.tasksListedMax, isObject));
  if (!isPage) throw new TypeError('the bytes are no page of a mailbox');
  return page as unknown as MailPage;
}

/** Merges the two orders of timers. The key has the time and the name of the last timer of each. */
function* timersAfter(table: MailTable, wallMs: number, key: readonly string[]): Generator<Listed<Sized<Timer>>> {
  const front = (order: TimerOrder, nowMs: number, [dueMs = '', name = '']: readonly string[]) => {
    const last = name === '' ? undefined : { dueMs: Number(dueMs) || 0, name };
    const rest = table.due(order, last);
    return { nowMs, last, rest, head: rest.next().value };
  };
  const fronts = [front('byClock', table.clockMs, key), front('byWall', wallMs, key.slice(2))] as const;
  for (;;) {
    const [byClock = 0, byWall = 0] = fronts.map(
      ({ head, nowMs }) => (head?.dueMs ?? Number.POSITIVE_INFINITY) - nowMs,
    );
    const first = fronts[byClock <= byWall ? 0 : 1];
    const timer = first.head && table.timer(first.head.name);
    if (first.head === undefined || timer === undefined) return;
    first.last = first.head;
    first.head = first.rest.next().value;
    const bytes = table.timerPayloadOf(timer.name)?.length ?? 0;
    const entry = { ...table.wholeTimer(timer, bytes <= listedBytesMax), bytes };
    yield { entry, key: fronts.flatMap(({ last }) => (last ? [last.dueMs, last.name] : ['', ''])) };
  }
}

/** The agent's dead-lettered tasks and messages, in the order of their ids, from the one after `afterTask` on. */
export function deadLettersOf(
  results: Pick<ResultTable, 'deadLetters' | 'deadLetterCount'>,
  table: MailTable,
  afterTask?: string,
): Pick<AgentTasksView, 'setAside' | 'setAsideCount'> {
  const { tasksListedMax } = limits;
  const tasks = results.deadLetters(afterTask).map(({ task, aside }) => ({
    task,
    tries: aside?.tries ?? 0,
    reason: aside?.reason ?? '',
    bytes: aside?.payload.byteLength ?? 0,
  }));
  const messages = table.deadLetters(afterTask).map((message) => ({
    task: message.id,
    tries: 0,
    reason: message.reason ?? '',
    bytes: message.bytes,
    to: message.to,
  }));
  // A task's row has its payload, so a page of large ones ends early, and with it that of the messages.
  let readBytes = 0;
  const read: AgentTasksView['setAside'][number][] = [];
  for (const task of tasks.take(tasksListedMax)) {
    read.push(task);
    readBytes += task.bytes;
    if (readBytes >= deadLettersReadBytesMax) break;
  }
  const last = readBytes >= deadLettersReadBytesMax ? read.at(-1)?.task : undefined;
  const both = [...read, ...messages.take(tasksListedMax).filter(({ task }) => task <= (last ?? task))];
  return {
    setAside: both.sort((a, b) => (a.task < b.task ? -1 : 1)).slice(0, tasksListedMax),
    setAsideCount: results.deadLetterCount + table.counts.deadLetters,
  };
}
