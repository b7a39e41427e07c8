import random

from conclave import Run, flow


@flow
def expense(run: Run, claim: dict) -> dict:
    amount = claim["amount"]

    # The result of a step is stored. After a crash the run gets the same ticket back.
    ticket = run.step("open ticket", lambda: f"T-{random.randrange(1000, 10_000)}")

    answer = run.approval(f"Pay {amount} for ticket {ticket}?", timeout="3 days")
    if not answer.approved:
        return {"ticket": ticket, "paid": 0}

    # Call your payment service here. The key is the same in each attempt, so the service can ignore a repetition.
    run.step("pay", lambda step: print(f"paying {amount} with the idempotency key {step.key}"))
    return {"ticket": ticket, "paid": amount}
