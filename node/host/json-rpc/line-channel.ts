/** The connection to an agent that speaks JSON-RPC in lines and runs in a process, a container or a registrant. */
export interface LineChannel {
  /** Resolves when the agent's turn to start comes, if it has to wait for that. Its time limit begins then. */
  readonly turn?: Promise<void>;
  /** Size of the lines that were sent and that the agent has not taken yet. */
  readonly unreadBytes?: number;
  send(line: string): void;
  /** Ends the agent; no events follow. Resolves when it has ended or cannot be ended. Never rejects. */
  end(how: 'asked' | 'killed'): Promise<void>;
}

export interface LineChannelEvents {
  line(line: string): void;
  /**
   * The agent ended, or its output was invalid. `innocent`: the agent was not the cause. Called at most once, and not
   * after `end`.
   */
  broken(reason: string, innocent?: boolean): void;
}
