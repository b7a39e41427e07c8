"""A program that registers with a cluster and runs agents of the type `tally`: {"add": 2} → the sum so far."""

from conclave_agent import Agent
from conclave_remote import serve


class Tally(Agent):
    def init(self):
        return {"sum": self.context.get("config", {}).get("start", 0)}

    def handle(self, task):
        self.state["sum"] += task["add"]
        return self.state["sum"]


serve({"tally": Tally})
