type Variables = Readonly<Record<string, string>>;

/** The same on every node, so that an agent writes times and numbers as before when it has migrated. */
const everywhere = { TZ: 'UTC', LANG: 'C.UTF-8' };
const localeVariable = /^(?:TZ|LANG|LANGUAGE|LC_[A-Z]+)$/;

/**
 * Time zone and locale of the agents of a node, as environment variables. Those of the machine are ignored; those that
 * the node's operator sets for agents count.
 */
export function localeOf(variables: Variables = {}): Record<string, string> {
  const given = Object.entries(variables).filter(([name, value]) => localeVariable.test(name) && value !== '');
  return { ...everywhere, ...Object.fromEntries(given) };
}
