# shellcheck shell=bash
# docs/production.md: the token works, and the captured traffic has no secret in clear text.
curl -sS --fail --noproxy '*' --cacert "$QUARTET_AUTHORITY" -H "Authorization: Bearer $TOKEN" https://10.0.1.2:9884/api/v1/users | grep press-7
grep -aq 'GET /readyz' /tmp/capture && grep -aq mqtt.example /tmp/capture
test "$(grep -acF -e "$SECRET" -e "$ERP" -e "$TOKEN" -e devices/press /tmp/capture || true)" = 0
