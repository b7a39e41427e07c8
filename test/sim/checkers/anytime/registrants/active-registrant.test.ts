import { expect, test } from 'vitest';
import type { Effect } from '../../../../../node/kernel/interface/effect.ts';
import { ActiveRegistrant } from '../../../../../sim/checkers/anytime/registrants/active-registrant.ts';
import { report } from '../../planted.ts';

const task: Effect = { type: 'runTask', agent: 'a', epoch: 6, task: 't', payload: new Uint8Array(), deadlineMs: 0 };
const placed = (index: number, host: string) => report(index, 'agentPlaced', { agent: 'a', host, container: 'p' });
const expired = report(7, 'registrantInactive', { registrant: 'p', state: 'inactive', via: [] });

function watching(): ActiveRegistrant {
  const checker = new ActiveRegistrant();
  checker.reported('n1', report(5, 'registrantActive', { registrant: 'p', state: 'active', via: ['n1'] }));
  checker.reported('n1', placed(6, 'n1'));
  return checker;
}

test('a placement in an inactive registrant is a violation, even if the expiry is reported later', () => {
  const checker = watching();
  checker.reported('n1', placed(8, 'n1'));
  checker.finish();
  checker.reported('n2', expired);
  expect(() => checker.finish()).toThrow('entry 8 places a in p: it is inactive');
});

test('a host that does not reach the registrant is a violation', () => {
  const checker = watching();
  checker.reported('n1', placed(8, 'n2'));
  expect(() => checker.finish()).toThrow('its host n2 does not reach it');
});

test('a call is a violation once the host itself has applied the expiry', () => {
  const checker = watching();
  checker.reported('n2', expired);
  checker.did('n1', task);
  checker.reported('n1', expired);
  expect(() => checker.did('n1', task)).toThrow('n1 calls p for a of epoch 6 after entry 7');
});
