# Alerts for Prometheus, over the metrics of `GET /metrics`. The job that scrapes the nodes is called "conclave".
# A node that is cut off goes on reporting its last state of the cluster, so rules about that state ask ready nodes only.
groups:
  - name: conclave
    rules:
      - alert: ConclaveNoLeader
        expr: max by (job) (conclave_leader_known{job="conclave"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No node knows a leader
          description: >-
            A majority of the voters is down or cut off. Agents go on only where they are. Start the voters that
            "conclave status" shows as inactive.
      - alert: ConclaveAllNodesDown
        expr: max by (job) (up{job="conclave"}) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No node answers a scrape
          description: All nodes are down or out of reach, or the token of the scrape has expired.
      - alert: ConclaveNodeDown
        expr: up{job="conclave"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Its agents run elsewhere by now. Start the node again, or remove it for good.
      - alert: ConclaveNodeNotReady
        expr: conclave_ready{job="conclave"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} runs, and is no ready member"
          description: GET /health/ready on that node has the reason.
      - alert: ConclaveReplicasMissing
        expr: >-
          max by (job) (conclave_replicas_missing{job="conclave"}
          and on (job, instance) conclave_ready == 1) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} replicas of agent states are missing"
          description: Another failure may stop agents for good. Start the nodes that are down, or add one.
      - alert: ConclaveAgentsWaiting
        expr: >-
          max by (job, state) (conclave_agents{job="conclave", state=~"pending|recovering"}
          and on (job, instance) conclave_ready == 1) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} agents are {{ $labels.state }}"
          description: '"conclave explain <agent>" says what an agent waits for.'
      - alert: ConclaveAgentsFail
        expr: >-
          max by (job) (conclave_agents{job="conclave", state="crash_looping"}
          and on (job, instance) conclave_ready == 1) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} agents fail again and again"
          description: '"conclave logs <agent>" shows what they print.'
      - alert: ConclaveLeaderChanges
        expr: max by (job) (changes(conclave_term{job="conclave"}[15m])) > 3
        labels: { severity: warning }
        annotations:
          summary: The leader changed {{ $value }} times in 15 minutes
          description: The voters are overloaded, or their network or disks are slow.
      - alert: ConclaveDiskFillsUp
        expr: conclave_disk_free_bytes{job="conclave"} < 2 * conclave_disk_reserve_bytes{job="conclave"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} has {{ $value | humanize }}B left
          description: New work will soon be refused. Delete data, or add space.
      - alert: ConclaveDiskFull
        expr: conclave_disk_free_bytes{job="conclave"} < conclave_disk_reserve_bytes{job="conclave"}
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} is near its end
          description: Agents with a replica there refuse new work. Delete data, add space, or drain the node.
      - alert: ConclaveRowsDamaged
        # The series exists only from the first such event on, which increase() would miss.
        expr: >-
          conclave_events_total{job="conclave", code="replicaDamaged"}
          unless conclave_events_total{job="conclave", code="replicaDamaged"}
          == conclave_events_total{job="conclave", code="replicaDamaged"} offset 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has found damaged rows"
          description: They are copied from other replicas. Check that node's disk.
      - alert: ConclaveDiskSlow
        expr: >-
          histogram_quantile(0.99, sum by (le, instance)
          (rate(conclave_disk_write_duration_seconds_bucket{job="conclave"}[5m]))) > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} is slow
          description: One write in a hundred takes longer than half a second, and every task waits for its disks.
      - alert: ConclaveDiskHangs
        expr: conclave_disk_write_age_seconds{job="conclave"} > 30
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} hangs
          description: A write began {{ $value | humanizeDuration }} ago and has not ended. Repair the disk, or stop the node.
      - alert: ConclaveNodeOverloaded
        expr: >-
          histogram_quantile(0.9, sum by (le, instance)
          (rate(conclave_event_loop_delay_seconds_bucket{job="conclave"}[5m]))) > 0.25
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is overloaded"
          description: Its process gets too little processor time, so the others may take it for dead.
      - alert: ConclaveCommitsSlow
        expr: >-
          histogram_quantile(0.9, sum by (le, job)
          (rate(conclave_commit_duration_seconds_bucket{job="conclave"}[5m]))) > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The cluster is slow to decide
          description: One commit in ten takes longer than half a second. Look at the voters' disks and network.
      - alert: ConclaveWebhookBehind
        expr: >-
          max by (job) (conclave_webhook_backlog_age_seconds{job="conclave"}
          and on (job, instance) conclave_ready == 1) > 900
        labels: { severity: warning }
        annotations:
          summary: Events have waited for the webhook's receiver for {{ $value | humanizeDuration }}
          description: They are given up after a day. The event webhookFailing in "conclave events" has the reason.
      - alert: ConclaveAuditBehind
        expr: max by (job) (conclave_audit_backlog{job="conclave"} and on (job, instance) conclave_ready == 1) > 10000
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanize }} changes wait for the audit archive'
          description: At 50,000 the cluster refuses changes. "conclave agent conclave.audit" says what the archive lacks.
      - alert: ConclaveBackupOld
        # For a daily schedule. Set it a little above the longest interval of yours.
        expr: min by (job) (conclave_backup_age_seconds{job="conclave"}) > 26 * 3600
        labels: { severity: warning }
        annotations:
          summary: The last whole backup is {{ $value | humanizeDuration }} old
          description: '"conclave backup schedule" shows the last outcome and the next time.'
      - alert: ConclaveBackupFailed
        expr: >-
          min by (job) (conclave_backup_failed{job="conclave"}
          and on (job, instance) conclave_ready == 1) == 1
        labels: { severity: warning }
        annotations:
          summary: The last scheduled backup failed
          description: '"conclave backup schedule" has the reason.'
