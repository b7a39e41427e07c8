import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseEnv } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import { readEnvironment } from '../../node/config/environment.ts';
import { lastingExitCodes } from '../../node/host/failure-hold.ts';

const root = join(import.meta.dirname, '..', '..');
const read = (path: string): string => readFileSync(join(root, path), 'utf8');
const unit = read('deploy/systemd/conclave.service');
const settingOf = (name: string): string => new RegExp(`^${name}=(.*)$`, 'm').exec(unit)?.[1] ?? '';
const environmentOf = (file: string) =>
  readEnvironment({
    ...parseEnv(settingOf('Environment').replaceAll(' ', '\n')),
    ...parseEnv(file),
    CONCLAVE_NAME: 'host-1',
  });

describe('the unit for systemd', () => {
  it('a node is not restarted after an exit code that another start cannot heal', () => {
    expect(settingOf('RestartPreventExitStatus').split(' ').map(Number)).toEqual(lastingExitCodes);
  });

  it('a node accepts both examples of settings, and has ended before it is killed', () => {
    const file = read('deploy/systemd/node.env');
    const invited = environmentOf(file);
    expect(invited.invitation).toBeDefined();
    expect(environmentOf(file.replace(/^CONCLAVE.*/m, '').replaceAll('#CONCLAVE', 'CONCLAVE')).expect).toBe(3);
    expect(Number.parseInt(settingOf('TimeoutStopSec'), 10)).toBeGreaterThan(invited.stopTimeoutS);
  });

  it('Node gets the same flags as in the image', () => {
    const [, entrypoint = ''] = /^ENTRYPOINT (.*)$/m.exec(read('docker/Dockerfile')) ?? [];
    expect(settingOf('ExecStart').split(' ').slice(1, -1)).toEqual(JSON.parse(entrypoint).slice(1, -1));
    // V8 rejects code that was compiled with other flags.
    const [, warmUp = ''] = /^RUN (.*)$/m.exec(read('docker/Dockerfile')) ?? [];
    expect(JSON.parse(warmUp).slice(0, -1)).toEqual(JSON.parse(entrypoint).slice(0, -1));
  });

  it.skipIf(spawnSync('systemd-analyze', ['--version']).status !== 0)(
    'systemd finds no fault (needs systemd-analyze)',
    () => {
      const directory = mkdtempSync(join(tmpdir(), 'conclave-unit-'));
      onTestFinished(() => rmSync(directory, { recursive: true }));
      const file = join(directory, 'conclave.service');
      writeFileSync(file, unit.replaceAll('/opt/conclave', root));
      const { status, stderr } = spawnSync('systemd-analyze', ['verify', file], { encoding: 'utf8' });
      // Warnings about the other units of this machine do not count.
      expect([status, stderr.split('\n').filter((line) => line.includes('conclave'))]).toEqual([0, []]);
    },
  );
});
