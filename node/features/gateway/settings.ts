// Limits, and the names that the gateway reserves. The command line imports this file, so it imports nothing.

export const providersMax = 32;
export const modelsOfProviderMax = 100;
export const perMinuteMax = 10 ** 12;

export const secretsMax = 256;
export const secretBytesMax = 8 * 1024;
/** The number of nodes that one command gives a key to. */
export const copiesOfCommandMax = 256;
/** A secret becomes an environment variable. */
export const secretNamePattern = /^[A-Za-z_][A-Za-z0-9_]{0,127}$/;

export const rowsOfBatchMax = 250;
export const agentsOfDayMax = 200;
export const usageDaysMax = 92;
export const usageRowsMax = 10_000;
/** Number of forgotten nodes whose last batch of usage is remembered: such a node may return, and repeat the batch. */
export const formerMembersMax = 256;

export const loansMax = 10_000;
/** The number of loans that one command returns. */
export const returnedMax = 64;

/** The variables in which agents find the gateway. LangChain, LlamaIndex and LiteLLM read the older, second name. */
export const gatewayAddressNames: readonly string[] = ['OPENAI_BASE_URL', 'OPENAI_API_BASE'];

export const defaultProvider = { name: 'openai', url: 'https://api.openai.com/v1', secret: 'OPENAI_API_KEY' } as const;

const advice =
  'Remove the line. Then give the cluster the key with "conclave secret put OPENAI_API_KEY", and an address other ' +
  `than OpenAI's with "conclave provider set openai --url <url> --secret OPENAI_API_KEY".`;

/** Why a file with these variables for agents is refused: they would send calls of models past the gateway. */
export function gatewayBypassIn(variables: object): { problem: string; advice: string } | undefined {
  const name = [defaultProvider.secret, ...gatewayAddressNames].find((one) => Object.hasOwn(variables, one));
  if (name === undefined) return undefined;
  const problem = `names a file that sets ${name}, so that calls of models would escape budgets, limits and stored answers`;
  return { problem, advice };
}
