import { hasOtherSettings } from '../../../docker/join-address.ts';
import { lackedBy, withGiven } from '../../../docker/upgrade/given-settings.ts';
import type { NodeSetup } from '../../../docker/upgrade/node-setup.ts';
import { claimHome } from '../local-cluster/home-claim.ts';
import { type Goal, Roll, type RollOptions } from './roll.ts';

/** Gives all nodes the settings that the fleet was opened with, one after the other. Their programs stay. */
export async function rollSettings(options: RollOptions & { https?: boolean | undefined }): Promise<void> {
  const { fleet, home, https = false } = options;
  await using _claim = await claimHome(home);
  const roll = await Roll.open(options);
  const given = await fleet.replacer.given();
  const hostSettings = await home.hostSettings();
  // Any start gives a node the join address of its fleet.
  const unmoved = (await fleet.list()).filter((node) => hasOtherSettings(node, hostSettings)).map(({ name }) => name);
  const lacksAddress = (setup: NodeSetup): boolean => unmoved.includes(setup.name) && roll.setups.includes(setup);
  const lacks = (setup: NodeSetup): boolean =>
    lackedBy(setup, given).length > 0 || (https && !setup.https) || lacksAddress(setup);
  const goal: Goal = {
    name: 'the new settings',
    wanted: (setup) => (lacks(setup) ? { ...withGiven(setup, given), https: https || setup.https } : undefined),
    advice: 'The same command goes on; with the former values it goes back.',
  };
  const changes = roll.changesFor(goal);
  if (changes.length === 0) return;
  await roll.run(await roll.check(changes, goal), goal);
}
