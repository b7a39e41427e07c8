import { defineHost } from '../../host/host-part.ts';

export const protocolsHost = defineHost({
  start: ({ importModule }) => ({
    services: {
      protocols: {
        a2a: <Bundle>(): Promise<Bundle> => importModule('./a2a.mjs'),
        mcp: <Bundle>(): Promise<Bundle> => importModule('./mcp.mjs'),
      },
    },
  }),
});
