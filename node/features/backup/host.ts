import { defineHost } from '../../host/host-part.ts';
import { ownProgram } from '../../host/program.ts';
import { BackupsOnDemand } from './host/on-demand.ts';
import { backupOf } from './state.ts';

export const backupHost = defineHost({
  start({ environment, resources, host, importModule, log }) {
    const backups = new BackupsOnDemand({
      load: () => importModule('./backup.mjs'),
      scheduleOfLeader() {
        const { node } = host();
        const scheduled = node && backupOf(node.state).scheduled;
        return scheduled && node.leads() ? scheduled : undefined;
      },
      ask: (operation) => host().ask(operation),
      keyFiles: () => resources.keys.currentKeys(),
      release: ownProgram().version,
      secretsFile: environment.read.text('CONCLAVE_BACKUP_SECRETS_FILE', '') || undefined,
      variables: environment.outgoingVariables,
      warn: (text) => log.warn(text),
    });
    return { services: { backups: backups.service }, onReport: () => backups.look() };
  },
});
