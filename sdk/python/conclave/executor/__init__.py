"""Calls the functions of flows as a node orders: node/features/flows/model/executor-protocol.ts."""
