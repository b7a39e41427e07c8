import { describe, expect, it } from 'vitest';
import type { MovePhase } from '../../../../node/features/sites/model.ts';
import type { AgentView } from '../../../../node/kernel/interface/operation.ts';
import { errors } from '../../../../node/kernel/model/errors.ts';
import { agentView } from '../../../http/fake-node.ts';
import { atNode } from '../../run.ts';

const here = atNode();
const asked = (type: string) => here.node.asked.filter((operation) => operation.type === type);
const moving = (phase: MovePhase, reason?: string, more: Partial<AgentView> = {}): AgentView =>
  agentView('a', { siteMove: { id: 9, site: 'eu-1', direction: 'out', phase, sinceMs: 0, reason }, ...more });

describe('agents at remote sites', () => {
  it('migrate takes a site or home as the target, and only one target', async () => {
    expect((await here.conclave('migrate', 'a', '--at', 'eu-1')).out).toContain('a has moved to eu-1');
    expect((await here.conclave('migrate', 'a', '--home')).out).toContain('a has moved home from eu-1');
    expect((await here.conclave('migrate', 'a', 'node-2', '--home')).code).toBe(2);
    expect(asked('siteMove')).toEqual([
      { type: 'siteMove', agent: 'a', site: 'eu-1' },
      { type: 'siteMove', agent: 'a' },
    ]);
  });

  it('migrate --wait tells the phases, and exits with 1 when the move is aborted', async () => {
    here.node.answers.siteMove = () => ({ agent: moving('copying') });
    here.node.answers.agent = () => moving('aborting', 'the line to the site is cut');
    const { code, err } = await here.conclave('migrate', 'a', '--at', 'eu-1', '--wait');
    expect(code).toBe(1);
    expect(err).toMatch(/a is sealed, and eu-1 gets its state.*aborted: the line to the site is cut/s);
  });

  it('agent says what an operator can do with a sealed copy whose site is gone', async () => {
    here.node.answers.agent = () => moving('unknown', 'the site was removed', { sealed: { isOrphaned: true } });
    expect((await here.conclave('agent', 'a')).out).toMatch(/sealed.*conclave migrate a --cancel.*conclave delete a/s);
  });

  it('migrate --cancel asks to run a sealed copy only if its move could no longer end before', async () => {
    here.node.answers.agent = () => moving('switching', undefined, { sealed: { isOrphaned: false } });
    await here.conclave('migrate', 'a', '--cancel');
    here.node.answers.agent = () => moving('unknown', 'the site was removed', { sealed: { isOrphaned: true } });
    await here.conclave('migrate', 'a', '--cancel');
    expect(asked('cancelMigration')).toEqual([
      { type: 'cancelMigration', agent: 'a', unseal: false },
      { type: 'cancelMigration', agent: 'a' },
    ]);
  });

  it('task does not try again when the line is cut, which would hide that the task may have run', async () => {
    here.node.answers.task = () => {
      throw errors.siteUnreachable({ site: 'eu-1', sinceMs: 0, mayHaveHappened: true });
    };
    const { err } = await here.conclave('task', 'a', '{}');
    expect(err).toMatch(/cut since 1970-01-01T00:00:00Z.*may take effect/);
    expect(asked('task')).toHaveLength(1);
  });
});
