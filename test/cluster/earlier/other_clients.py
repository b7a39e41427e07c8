"""What the other scripts of the earlier system expect of the manager, with two agent containers that have just started."""

from collections import Counter
from urllib.parse import urlencode
from uuid import UUID

from manager import CLUSTER, Session, call, check, ok


def manual_integration():
    check(ok("GET", "/health")["status"] == "healthy", "the health")
    session.get("/status")
    session.get("/communication/stats")
    health = session.post("/actions", {"action": "health_check"})["status"]
    check(health["healthy"] + health["unhealthy"] == health["total"] >= 2, f"the health check: {health}")


def cross_network():
    for path in ("/status", "/containers", "/discovery/status", "/communication/stats"):
        check(call("GET", CLUSTER + path)[0] == 401, f"{path} without a token")
    check(call("POST", CLUSTER + "/containers/register", {"container_name": "x"})[0] == 401, "register without a token")
    for container in session.get("/containers"):
        ok("GET", container["api_endpoint"] + "/health")
        ok("GET", container["api_endpoint"] + "/status")


def live_distributed():
    records = session.get("/containers?include_inactive=true")
    check(sum(record["status"] == "ContainerStatus.ACTIVE" for record in records) >= 2, f"two are active: {records}")
    answers = [session.post("/agents/deploy", {"agent_type": "generic"}) for _ in range(2)]
    check(all(answer["success"] for answer in answers), "both deployments")
    source, target = (answer["agent_id"] for answer in answers)
    query = urlencode({"source_container": source, "target_container": target, "message_type": "analysis_request"})
    UUID(session.post(f"/communication/message?{query}", {"symbol": "MSFT"})["message_id"])


def distributed_integration():
    for strategy in ("capability_based", *["least_loaded"] * 5):
        session.post("/agents/deploy", {"agent_type": "trading", "deployment_strategy": strategy})
    counts = Counter(session.get("/agents/deployments").values()).values()
    check(len(counts) >= 2 and max(counts) - min(counts) <= 2, f"the agents are spread: {counts}")
    for action in ("rebalance", "health_check"):
        session.post("/actions", {"action": action})


def orchestrator_deployment():
    operator = Session("username", "admin", by_form=True)
    sites = operator.get("/containers")
    check(len(sites) >= 2, "both sites are listed")
    for kind, site in zip(("trading_agent", "analysis_agent"), reversed(sites)):
        answer = operator.post("/agents/deploy", {"agent_type": kind, "preferred_container": site["container_id"]})
        check(answer["container_id"] == site["container_id"], f"{kind} is on its site")
    check(operator.get("/status")["cluster"]["total_containers"] >= 2, "the number of containers")


session = Session()
for script in (live_distributed, manual_integration, cross_network, distributed_integration, orchestrator_deployment):
    script()
    print(script.__name__)
