import buildAjv from '@fastify/ajv-compiler';

type BuildValidator = ReturnType<typeof buildAjv>;
type Validate = ((value: unknown) => unknown) & { errors?: unknown };

/** By schema. The servers of one process, of which tests have many, have the same routes and options. */
const validators = new WeakMap<object, Validate>();

/**
 * Builds Fastify's usual validation, which compiles the schema of a route with its first request. All of them together
 * take a sixth of the processor time until a node is ready, and most nodes get requests for a few routes only.
 */
export const buildLazyValidator: BuildValidator = (...init) => {
  let compile: ReturnType<BuildValidator> | undefined;
  return (route) => {
    const check: Validate = (value) => {
      const validate = validators.getOrInsertComputed((route as { schema: object }).schema, () => {
        compile ??= buildAjv()(...init);
        return compile(route) as Validate;
      });
      const result = validate(value);
      check.errors = validate.errors;
      return result;
    };
    return check as ReturnType<ReturnType<BuildValidator>>;
  };
};
