import type { Command } from 'commander';
import type { Client } from '../../../cli/client/client.ts';
import type { Session } from '../../../cli/client/session.ts';
import type { DeployOptions } from '../../../cli/options/deploy-options.ts';
import { constraintsOf } from '../../../cli/options/deploy-options.ts';
import { UsageError } from '../../../cli/output/command-error.ts';
import { print } from '../../../cli/output/output.ts';
import type { FlowsDeployed } from '../http/deployment.ts';
import type { FlowFolder } from './flow-folder.ts';
import { deployPackage, type FlowPackage, type FlowSettings, packFlows } from './flow-package.ts';

const notForFlows = ['as', 'topic', 'isolation', 'partition', 'at'] as const;

/** Only options that the user gave are sent: the others keep the values that the cluster has. */
export function flowSettingsOf(command: Command): FlowSettings {
  const options = command.opts<DeployOptions & { at?: string }>();
  const unfit = notForFlows.find((option) => options[option] !== undefined);
  if (unfit !== undefined) throw new UsageError(`--${unfit} is not possible for flows. Nothing was changed.`);
  if (options.keepIds !== undefined)
    throw new UsageError('--keep-ids is not possible for flows: a flow has "keep". Nothing was changed.');
  const isGiven = (option: string): boolean => command.getOptionValueSource(option) === 'cli';
  const { count, strategy, holders, capability, priority, preempt, together } = options;
  const constraints = constraintsOf(options);
  return {
    ...(isGiven('count') && { replicas: count }),
    ...(isGiven('strategy') && { strategy }),
    ...(isGiven('holders') && { holders }),
    ...(capability !== undefined && { capabilities: capability }),
    ...(constraints !== undefined && { constraints }),
    ...(priority !== undefined && { priority }),
    ...(preempt && { preempt }),
    ...(together && { together }),
  };
}

/** `conclave deploy` and `conclave upgrade` for a folder of flows. */
export async function deployFlows(session: Session, client: Client, folder: FlowFolder, settings: FlowSettings = {}) {
  const packed = await packFlows(folder);
  const answer = await deployPackage(client, packed, settings);
  const flows = packed.flows.map(({ name }) => name);
  print(session.console, session.globals.json, { ...answer, flows }, () => deployedText(answer, packed));
}

function deployedText({ type, version, changed, agents }: FlowsDeployed, { flows }: FlowPackage): string {
  const lines = flows.map(({ name, schedule }) =>
    schedule === undefined ? `  ${name}` : `  ${name}, at "${schedule.cron}" ${schedule.timeZone ?? 'UTC'}`,
  );
  const on = agents.length === 1 ? '1 agent' : `${agents.length} agents`;
  const first = changed
    ? `Version ${version} of ${type} runs on ${on}, with these flows:`
    : `Version ${version} of ${type} runs on ${on} already. Nothing was changed. Its flows:`;
  return [first, ...lines, `Start a run: conclave run ${type} '<json>'`].join('\n');
}
