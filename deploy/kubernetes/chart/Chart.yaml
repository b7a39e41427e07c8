apiVersion: v2
name: conclave
description: Long-lived, stateful agents on containers, without a central manager
type: application
version: 0.2.0
appVersion: 0.2.0
