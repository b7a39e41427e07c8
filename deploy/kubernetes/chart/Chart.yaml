apiVersion: v2
name: conclave
description: Long-lived, stateful agents on containers, without a central manager
type: application
version: 0.1.0
appVersion: 0.1.0
