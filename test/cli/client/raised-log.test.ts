import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { errors } from '../../../node/core/model/errors.ts';
import { agentTypeView, agentView, groupViewOf } from '../../api/fake-node.ts';
import { atNode } from '../run.ts';

const here = atNode();
const note = 'The cluster has raised its log from version 1 to 7. The nodes can no longer go back';

/** An answer of the node that raises the log first. */
const raising =
  <T>(answer: () => T) =>
  (): T => {
    here.node.logVersion = 7;
    return answer();
  };

describe('a command that raises the version of the log', () => {
  it('deploy says so once, on standard error', async () => {
    here.node.answers.deploy = raising(() => ({ agents: [] }));
    const first = await here.conclave('deploy', 'counter', '--json');
    expect(first).toMatchObject({ code: 0, err: expect.stringContaining(note) });
    expect(first.json()).toMatchObject({ agents: [] });
    expect(await here.conclave('deploy', 'counter')).toMatchObject({ code: 0, err: '' });
  });

  it('a refused deploy says so beside its error', async () => {
    here.node.answers.deploy = raising(() => {
      throw errors.agentExists({ agent: 'counter-1' });
    });
    const { code, err } = await here.conclave('deploy', 'counter');
    expect(code).toBe(1);
    expect(err).toContain(note);
    expect(err).toContain('counter-1');
  });

  it('upgrade says so', async () => {
    here.node.answers.upgrade = raising(() => ({ type: agentTypeView() }));
    const result = await here.conclave('upgrade', 'counter', '--rollback');
    expect(result).toMatchObject({ code: 0, err: expect.stringContaining(note) });
  });

  it('a move to a site says so', async () => {
    here.node.answers.siteMove = raising(() => ({ agent: agentView('a') }));
    const result = await here.conclave('migrate', 'a', '--at', 'eu-1');
    expect(result).toMatchObject({ code: 0, err: expect.stringContaining(note) });
  });

  it('apply says so', async () => {
    const file = join(here.directory, 'cluster.yaml');
    await writeFile(file, 'groups:\n  web: { type: t, replicas: 1 }\n');
    here.node.answers.groups = () => [];
    here.node.answers.setGroup = raising(() => ({ group: groupViewOf('web') }));
    expect(await here.conclave('apply', '-f', file)).toMatchObject({ code: 0, err: expect.stringContaining(note) });
  });
});
