import { defineHost } from '../../host/host-part.ts';
import { ownProgram } from '../../host/program.ts';
import { BackupsOnDemand } from './host/on-demand.ts';

export const backupHost = defineHost({
  start({ environment, resources, host, importModule, log }) {
    const backups = new BackupsOnDemand({
      load: () => importModule('./backup.mjs'),
      scheduleOfLeader: () => host().node?.backupsToTake(),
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
