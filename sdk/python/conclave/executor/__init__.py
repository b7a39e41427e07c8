"""Calls the functions of flows as a node orders: node/flows/model/executor-protocol.ts."""
