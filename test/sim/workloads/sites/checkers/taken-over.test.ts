import { expect, test } from 'vitest';
import { TakenOver, wrongMessage } from '../../../../../sim/workloads/sites/checkers/taken-over.ts';
import { report } from '../../../invariants/planted.ts';

const applied = report(1, 'intentApplied', { intentId: 'x' });
const refused = report(1, 'intentRefused', { intentId: 'x' });

test('the tasks that an agent may lose depend on its fate', () => {
  const checker = new TakenOver();
  checker.began('a', { 1: 1 });
  checker.acknowledged('a', 2);
  checker.backupBegins();
  checker.acknowledged('a', 3);
  expect(checker.lostTask('a', 'moved', {})).toContain('serial 1');
  expect(checker.lostTask('a', 'moved', { 1: 1 })).toBeUndefined();
  expect(checker.lostTask('a', 'restored', { 1: 1 })).toContain('serial 2');
  expect(checker.lostTask('a', 'restored', { 1: 1, 2: 1 })).toBeUndefined();
  expect(checker.lostTask('a', 'survived', { 1: 1, 2: 1 })).toContain('serial 3');
});

test('a restored home must learn the true outcome of a directive that waited in its backup', () => {
  const checker = new TakenOver();
  expect(checker.wrongIntent(['x'])).toContain('is not carried out at its site');
  checker.atSite('eu-1', applied);
  checker.atHome(applied);
  checker.homeLost();
  expect(checker.wrongIntent(['x'])).toContain('is applied at its site, and missing at home');
  checker.atHome(refused);
  expect(checker.wrongIntent(['x'])).toContain('and refused at home');
  checker.atHome(applied);
  expect(checker.wrongIntent(['x'])).toBeUndefined();
});

test('a site may carry out a directive again only if its backup lacks it', () => {
  const checker = new TakenOver();
  checker.atSite('eu-1', applied);
  checker.siteLost('us-1', []);
  checker.siteLost('eu-1', ['x']);
  expect(() => checker.atSite('eu-1', applied)).toThrow('eu-1 carried out intent x twice');
  checker.siteLost('eu-1', []);
  checker.atSite('eu-1', applied);
});

test('no task may take effect once more after the watch has begun', () => {
  const checker = new TakenOver();
  checker.began('a', { 1: 2 });
  expect(checker.repeatedTask('a', { 1: 2, 2: 1 })).toBeUndefined();
  expect(checker.repeatedTask('a', { 1: 3 })).toBe('a counted serial 1 3 times');
  expect(checker.repeatedTask('a', { 2: 2 })).toBe('a counted serial 2 2 times');
});

test('a message that home has sent must find its receiver, and get its reply', () => {
  const message = { cause: 1, to: 'envoy', serial: 2, reply: 3 };
  const state = (counts = {}, errors = {}) => ({ total: 0, counts, errors });
  const answered = { 1: 1, 3: 1 };
  expect(wrongMessage(message, state(), state())).toBeUndefined();
  expect(wrongMessage(message, state({ 1: 1 }), state())).toContain('has no reply');
  expect(wrongMessage(message, state(answered, { 3: 'agentUnknown' }), state())).toContain('did not find envoy');
  expect(wrongMessage(message, state(answered, { 3: 'siteRefuses' }), state())).toBeUndefined();
  expect(wrongMessage(message, state(answered), state())).toContain('envoy lacks message 2');
  expect(wrongMessage(message, state(answered), undefined)).toBeUndefined();
  expect(wrongMessage(message, state(answered), state({ 2: 1 }))).toBeUndefined();
});
