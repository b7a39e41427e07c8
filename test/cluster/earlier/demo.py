"""The earlier system's demo client. Arguments: the address and the port at which an agent container listens."""

import sys

from manager import Session, check

GIB = 1024**3


def show_distribution(step):
    answer = session.get("/metrics/distribution")
    check(answer["total_containers"] == len(answer["distribution"]), "the number of containers")
    places = {}
    for container, entry in answer["distribution"].items():
        check(entry["agent_count"] == len(entry["agents"]) and entry["container_name"], f"the entry of {container}")
        check(0 <= entry["health_score"] <= 100, f"the health of {container}")
        places.update(dict.fromkeys(entry["agents"], container))
    check(answer["total_agents"] == len(places) and set(agents) <= set(places), "all agents are shown")
    print(step, "distribution")
    return places


session = Session()
print(1, "login")

status = session.get("/status")
cluster = status["cluster"]
check(status["status"] == "operational", "the status")
check(cluster["registered_containers"] >= cluster["active_containers"] >= 0, "the numbers of containers")
check(status["discovery"]["is_running"] in (True, False) and status["deployments"]["total_agents"] >= 0, "the parts")
print(2, "status")

containers = []
for name in ("test-agent-01", "test-agent-02"):
    registration = {
        "container_name": name,
        "host_address": sys.argv[1],
        "api_port": int(sys.argv[2]),
        "capabilities": ["agent_runner", "gpu_compute"],
        "resources": {"cpu_count": 4, "memory_limit": 4 * GIB, "gpu_available": True},
    }
    containers.append(session.post("/containers/register", registration)["container_id"])
print(3, "register")

agents = {}
for kind, strategy in (("trading", "round_robin"), ("analysis", "least_loaded"), ("risk", "capability_match")):
    deployment = {
        "agent_type": kind,
        "agent_config": {"name": f"{kind} demo"},
        "resource_requirements": {"min_cpu": 1, "min_memory": GIB, "preferred_gpu": kind == "analysis"},
        "deployment_strategy": strategy,
        "constraints": {"require_capability": "gpu_compute" if kind == "analysis" else None},
    }
    answer = session.post("/agents/deploy", deployment)
    agents[answer["agent_id"]] = answer["container_id"]
    check(kind != "analysis" or answer["container_id"] in containers, "the analysis has a GPU")
print(4, "deploy")

check(agents.items() <= show_distribution(5).items(), "the agents are where the answers said")

first = next(iter(agents))
move = {"agent_id": first, "target_container_id": containers[1], "reason": "load_balancing"}
answer = session.post(f"/agents/{first}/migrate", move)
check(answer == {"success": True, "from_container": agents[first], "to_container": containers[1]}, f"the move: {answer}")
check(session.get(f"/agents/{first}/deployment")["container_id"] == containers[1], "the agent has moved")
print(6, "migrate")

check(session.post("/actions", {"action": "rebalance"})["migrations_performed"] >= 0, "the number of moves")
show_distribution("7 rebalance,")
