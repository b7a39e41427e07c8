# Added to compose.yaml, opens the API to other machines, with the certificate of "conclave keys certificate".
# CONCLAVE_HOST is the name under which clients reach this machine:
#
#   conclave keys certificate host-1.example --name compose
#   chmod 644 $CONCLAVE_KEYS/api-certificate.pem $CONCLAVE_KEYS/api-key.pem
#   CONCLAVE_HOST=host-1.example docker compose -f compose.yaml -f expose.yaml up -d
x-settings: &settings
  CONCLAVE_ADMIN_PUBLISHED_ON: 0.0.0.0
  CONCLAVE_TLS_CERT_FILE: /run/secrets/api-certificate
  CONCLAVE_TLS_KEY_FILE: /run/secrets/api-key

services:
  node-1:
    environment: { <<: *settings, CONCLAVE_ADMIN_URL: "https://${CONCLAVE_HOST:?name this machine}:8000" }
    ports: !override ["8000:8000"]
    secrets: [api-certificate, api-key]
  node-2:
    environment: { <<: *settings, CONCLAVE_ADMIN_URL: "https://${CONCLAVE_HOST:?name this machine}:8001" }
    ports: !override ["8001:8000"]
    secrets: [api-certificate, api-key]
  node-3:
    environment: { <<: *settings, CONCLAVE_ADMIN_URL: "https://${CONCLAVE_HOST:?name this machine}:8002" }
    ports: !override ["8002:8000"]
    secrets: [api-certificate, api-key]

secrets:
  api-certificate:
    file: ${CONCLAVE_KEYS}/api-certificate.pem
  api-key:
    file: ${CONCLAVE_KEYS}/api-key.pem
