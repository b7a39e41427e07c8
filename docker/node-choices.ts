/** The routes and the bind address of the nodes' HTTP API; by default Conclave's own routes, on loopback. */
interface ApiChoices {
  /** The API also has the routes of the earlier system. */
  earlierApi?: boolean | undefined;
  /** The API listens on all addresses of the machine. */
  expose?: boolean | undefined;
  /** `[host:]port` at which remote sites reach the first node, on a port that takes nothing but their links. */
  siteAddress?: string | undefined;
}

/**
 * Interpreters and images with which nodes may run agents, beside their own threads; none unless the operator lists
 * them.
 */
export interface AgentPrograms extends ApiChoices {
  /** Interpreters of `process` agents: `name=/absolute/path`, as a node finds the program. */
  interpreters?: readonly string[] | undefined;
  /** References of the images of `container` agents. Listing one gives the nodes access to the engine. */
  containers?: readonly string[] | undefined;
  /** Networks in which the nodes may call containers that register, and so run `remote` agents there. */
  registrantNetworks?: readonly string[] | undefined;
  /** Docker networks on which the nodes look for such containers. Listing one gives the nodes access to the engine. */
  discover?: readonly string[] | undefined;
}
