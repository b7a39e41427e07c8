"""The earlier system's visualiser. Draws its tree and its table once."""

from manager import Session

session = Session("username")
status = session.get("/status")
metrics = session.get("/metrics/distribution")
cluster, discovery, messages = status["cluster"], status["discovery"], status["communication"]["message_stats"]

print(f"Cluster: {cluster['active_containers']:d} of {cluster['registered_containers']:d} containers active")
for entry in metrics["distribution"].values():
    score, use = entry["health_score"], entry["resources"]
    colour = "green" if score >= 80 else "yellow" if score >= 50 else "red"
    load = f"cpu {use.get('cpu_usage_percent', 0):.0f} %, memory {use.get('memory_percent', 0):.0f} %"
    print(f"  {entry['container_name']}: {colour}, {load}, {entry['agent_count']:d} agents")
    for agent in entry["agents"][:5]:
        print(f"    {agent}")
print(f"Agents: {metrics['total_agents']:d}")
print(f"Discovery: {'running' if discovery['is_running'] else 'stopped'}, last scan {discovery['last_scan_time'][:19]}")
print(f"Messages: {messages['sent']:d} sent, {messages['routed']:d} routed")
