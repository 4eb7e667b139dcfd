apiVersion: v2
name: quartet
description: A clustered MQTT broker whose QoS 2 handshakes survive the node they began on
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.32.0-0"
