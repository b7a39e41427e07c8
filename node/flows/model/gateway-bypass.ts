import { defaultProvider, gatewayAddressNames } from '../../core/model/gateway/provider.ts';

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
