import { expect, test } from 'vitest';
import type { HistoryJson, MailboxJson, OutputJson } from '../../node/http/json/answers.ts';
import { processCounter } from '../host/process-agents.ts';
import { Testbed } from './harness/testbed.ts';

const diarySource = `
export default {
  init: () => ({ entries: [] }),
  handle(state, { print, timers = [] }) {
    console.log(print);
    state.entries.push(print);
    return { state, result: null, timers };
  },
};`;

test('a node that is not the host shows history, output and timers, also after a move', {
  timeout: 120_000,
}, async () => {
  const story = async (testbed: Testbed): Promise<void> => {
    await testbed.up(2);
    await testbed.tolerateStalls();
    const deployDiary = () =>
      testbed.ask('POST', '/agents/deploy', { agent_type: 'diary', name: 'diary', source: diarySource });
    const give = (agent: string, id: string, payload: object) =>
      testbed.ask('POST', `/agents/${agent}/tasks`, { id, payload });
    const notHostOf = async (agent: string) => {
      const host = (await testbed.status()).agents.find(({ id }) => id === agent)?.host_name;
      return testbed.nodes.find(({ name }) => name !== host) ?? { name: '', admin: '' };
    };
    const read = async <T>(agent: string, part: string): Promise<T> =>
      (await testbed.call((await notHostOf(agent)).admin, `/agents/${agent}/${part}`, undefined, 10_000)).body as T;
    const expectOutput = async (agent: string, begins: OutputJson['begins'], texts: string[]) => {
      await expect
        .poll(() => read<OutputJson>(agent, 'output'), { timeout: 30_000 })
        .toMatchObject({ begins, lines: texts.map((text) => ({ text })) });
    };

    await deployDiary();
    await give('diary', 'first', {
      print: 'one',
      timers: [{ name: 'later', afterMs: 600_000, task: { print: 'due' } }],
    });
    await expectOutput('diary', 'creation', ['one']);

    const { name: target } = await notHostOf('diary');
    await testbed.ask('POST', '/agents/diary/migrate', { target });
    await give('diary', 'second', { print: 'two' });
    await expectOutput('diary', 'arrival', ['two']);
    expect(await read<HistoryJson>('diary', 'history')).toMatchObject({
      node: target,
      begins: 'arrival',
      steps: [
        { task: 'second', state: { entries: ['one', 'two'] } },
        { task: null, state: { entries: ['one'] } },
      ],
    });
    expect((await read<MailboxJson>('diary', 'mailbox')).timers).toMatchObject([
      { name: 'later', task: { print: 'due' } },
    ]);

    // A new agent of the same name does not inherit the lines.
    await testbed.ask('DELETE', '/agents/diary');
    await deployDiary();
    await testbed.until('the new agent is active', async () => (await testbed.status()).agents[0]?.status === 'active');
    await testbed.ask('POST', '/agents/diary/migrate', { target });
    await give('diary', 'third', { print: 'three' });
    await expect
      .poll(async () => (await read<OutputJson>('diary', 'output')).lines, { timeout: 30_000 })
      .toMatchObject([{ text: 'three' }]);

    const program = { runtime: 'process', interpreter: 'node', source: processCounter };
    await testbed.ask('POST', '/agents/deploy', { agent_type: 'program', name: 'program', ...program });
    await give('program', 'first', { print: 'from a process\n' });
    await expectOutput('program', 'creation', ['from a process']);
  };
  await Testbed.with('processes', story, { programs: { interpreters: [`node=${process.execPath}`] } });
});
