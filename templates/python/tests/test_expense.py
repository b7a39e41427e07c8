import time
import unittest
from contextlib import ExitStack

from conclave import Client, RunHandle

from .local_node import local_node


def approval_of(run: RunHandle) -> dict:
    """Waits until the run asks its question."""
    for _ in range(600):
        if approvals := run.approvals():
            return approvals[0]
        time.sleep(0.1)
    raise TimeoutError(f"The run {run.id} asks for no approval.")


class ExpenseTest(unittest.TestCase):
    conclave: Client

    @classmethod
    def setUpClass(cls) -> None:
        stack = ExitStack()
        cls.addClassCleanup(stack.close)
        cls.conclave = stack.enter_context(local_node("expense"))

    def test_pays_an_approved_expense(self) -> None:
        run = self.conclave.start("expense", {"amount": 40})
        approval = approval_of(run)
        self.conclave.approve(approval["id"])
        result = run.result()
        self.assertEqual(approval["question"], f"Pay 40 for ticket {result['ticket']}?")
        self.assertEqual(result["paid"], 40)

    def test_pays_nothing_for_a_rejected_expense(self) -> None:
        run = self.conclave.start("expense", {"amount": 40})
        self.conclave.reject(approval_of(run)["id"])
        self.assertEqual(run.result()["paid"], 0)
