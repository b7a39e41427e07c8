# The desired state of a cluster: conclave apply -f examples/cluster.yaml
types:
  # The folder with the code, as seen from this file.
  trading: trading

groups:
  # Five agents, trading-1 to trading-5. A deleted one is replaced.
  trading:
    replicas: 5
    strategy: least_loaded
    constraints:
      resources: { memory: 200 }
      spread: {}

  # Placed only when all three fit.
  desk:
    type: trading
    replicas: 3
    together: true
    topics: [prices]
