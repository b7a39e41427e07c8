import * as passed from '../../docker/node-settings.ts';
import { settingRows } from '../../node/host/features.ts';
import { blocks, code, prose, table } from './markdown.ts';

const toAllNodes = [
  ...passed.settingNames,
  ...passed.proxyNames,
  ...passed.otlpHeadersNames,
  passed.extraCaName,
  passed.agentVariablesName,
  passed.webhookSecretName,
  passed.backupSecretsName,
];
const toProcesses = [...passed.localSettingNames, passed.strategiesName, ...passed.otlpFileNames];

/** Marks the variables that `conclave up` passes on. */
function markOf(variable: string): string {
  if (toAllNodes.includes(variable)) return '\\*';
  return toProcesses.includes(variable) ? '†' : '';
}

/** Every variable of a node with its type, default and description, by section. */
export function settingsPart(): string {
  const sections = Map.groupBy(settingRows(), ({ section }) => section);
  return blocks(
    ...[...sections].flatMap(([heading, settings]) => {
      const rows = settings.map((row) => [
        code(row.variable) + markOf(row.variable),
        row.type,
        row.default,
        prose(row.description),
      ]);
      return [`## ${heading}`, table(['variable', 'value', 'default', 'meaning'], rows)];
    }),
  );
}
