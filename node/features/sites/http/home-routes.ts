import type { FastifyRequest } from 'fastify';
import { type Static, Type } from 'typebox';
import { ReadQuery } from '../../../http/json/schemas.ts';
import { base, consistencyIn, perform, type Route, read } from '../../../http/routes/route.ts';
import { errors } from '../../../kernel/model/errors.ts';
import { siteAddressesMax, toSiteAddress } from '../../../lib/site-invitation-text.ts';
import { AllowBody, allowanceOf, HomeAnswer, homeJson, PartedAnswer } from './site-json.ts';

const AddressesBody = Type.Object(
  {
    addresses: Type.Array(Type.String(), {
      minItems: 1,
      maxItems: siteAddressesMax,
      description: '`host:port` or `wss://host`',
    }),
  },
  { additionalProperties: false },
);

function addressesIn(request: FastifyRequest): string[] {
  return (request.body as Static<typeof AddressesBody>).addresses.map((text) => {
    const address = toSiteAddress(text);
    if (address !== undefined) return address;
    throw errors.bodyMalformed({ reason: '"addresses" needs host:port, or a wss URL without a path' });
  });
}

/** The routes for the owner of a site. */
export const homeRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/home`,
    summary: 'Returns the home of this site, and what it may do here',
    answer: HomeAnswer,
    errors: ['homeUnknown'],
    querystring: ReadQuery,
    handle: async (api, request, reply) =>
      homeJson(await read(api, { type: 'home', ...consistencyIn(request) }, reply)),
  },
  {
    method: 'PUT',
    url: `${base}/home/allowance`,
    role: 'admin',
    summary: 'Changes what home may do at this site',
    description: 'Omitted fields keep their values. The change applies to later requests of home, and stops no agent.',
    answer: HomeAnswer,
    errors: ['homeUnknown'],
    body: AllowBody,
    handle: async (api, request) =>
      homeJson(await perform(api, { type: 'homeAllow', allow: allowanceOf(request.body as AllowBody) })),
  },
  {
    method: 'PUT',
    url: `${base}/home/addresses`,
    role: 'admin',
    summary: 'Replaces the addresses at which this site dials its home',
    description: 'For a home that was restored elsewhere. It has to prove the same key as before.',
    answer: HomeAnswer,
    errors: ['homeUnknown'],
    body: AddressesBody,
    handle: async (api, request) =>
      homeJson(await perform(api, { type: 'homeAddresses', addresses: addressesIn(request) })),
  },
  {
    method: 'DELETE',
    url: `${base}/home`,
    role: 'admin',
    summary: 'Ends the connection of this site to its home',
    description: "Home's agents go on, as the owner's. Home learns of it if the site is connected.",
    answer: PartedAnswer,
    errors: ['homeUnknown'],
    async handle(api) {
      const { site, agents } = await perform(api, { type: 'home', consistency: 'linearizable' });
      const left = await perform(api, { type: 'homeLeave' });
      // A command that was repeated after a lost answer finds no home any more.
      return left.site === '' ? { site, agents } : left;
    },
  },
];
