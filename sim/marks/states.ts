import type { StepName } from '../../node/agents/model/branch.ts';
import { keys } from '../../node/kernel/log/records.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { StateParts } from '../../node/kernel/wire/messages.ts';
import type { Scene } from './scene.ts';
import { MarkTable } from './table.ts';

const partPrefix = 'state-part/';

type Version = StepName & { agent: string };

/** The state of an agent after a step, as one node copies it. */
const copyOf = ({ agent, epoch, sequence }: Version, node: NodeId | undefined): string =>
  `${node} ${agent} ${epoch}/${sequence}`;

/** The parts of such a state that a message names. */
const partsOf = (it: Version & { places: readonly number[] }, { node }: Scene): string[] =>
  it.places.map((place) => `${copyOf(it, node)} ${place}`);

/** Replication of agent state to its holders, its storage there, and copies in parts. */
export const stateMarks = new MarkTable()
  .mark('parts-came-twice', 'Parts of a state came twice.')
  .remember('received statePieces', partsOf)
  .on('received statePieces', (it, scene) =>
    partsOf(it, scene).some((part) => scene.last('received statePieces', part)),
  )
  .mark('state-fetched-from-another-holder', 'A node went on fetching a state from another node that has it.')
  .remember('sent stateFetch', (it, { node }) => copyOf(it, node))
  .on('sent stateFetch', (it, { node, peer, last }) => {
    const before = last('sent stateFetch', copyOf(it, node));
    return before && before.peer !== peer;
  })
  .mark('copy-superseded', 'A holder was offered another state while it fetched one.')
  .remember('received stateOffer', ({ agent }, { node }) => `${node} ${agent}`)
  .remember('received replicated', ({ agent }, { peer }) => `${peer} ${agent}`)
  .on('received stateOffer', (it, { node, last }) => {
    const before = last('received stateOffer', `${node} ${it.agent}`, 'received replicated')?.it;
    return before && copyOf(before, node) !== copyOf(it, node);
  })
  .mark('unfinished-copy-dropped-at-the-start', 'A program that started found parts of a copy that was not complete.')
  .on('started', (_, { node, world }) => {
    const { disk } = world.host(node);
    if (disk.isDamaged) return false;
    return disk.keys(partPrefix).some((key) => {
      const agent = key.slice(partPrefix.length, key.lastIndexOf('/'));
      const list = disk.read(keys.state(agent));
      const numbers = list === undefined ? [] : StateParts.decode(list).parts;
      return !numbers.some((part) => keys.statePart(agent, part) === key);
    });
  });
