import buildAjv from '@fastify/ajv-compiler';

type BuildValidator = ReturnType<typeof buildAjv>;
type Validate = ((value: unknown) => unknown) & { errors?: unknown };

/**
 * Builds Fastify's usual validation, which compiles the schema of a route with its first request. All of them together
 * take a sixth of the processor time until a node is ready, and most nodes get requests for a few routes only.
 */
export const buildLazyValidator: BuildValidator = (...init) => {
  const compile = buildAjv()(...init);
  return (route) => {
    let validate: Validate | undefined;
    const check: Validate = (value) => {
      validate ??= compile(route) as Validate;
      const result = validate(value);
      check.errors = validate.errors;
      return result;
    };
    return check as ReturnType<typeof compile>;
  };
};
