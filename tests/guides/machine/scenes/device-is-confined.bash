# shellcheck shell=bash
# docs/production.md: a device may not use the topics of another, and nobody gets in without a login.
# shellcheck disable=SC2086 # `at` is several flags
at="-h mqtt.example -p 8883 --cafile quartet-cluster/certs/authority.pem -q 1 -m x"
quartet pub $at -i press-7 -u press-7 -P "$SECRET" -t devices/press-8/state    # exit code 1
until_says 'press-8/state" was refused' ssh 10.0.1.3 quartet why press-7
test -z "$(quartet pub $at -t devices/press-7/state && echo anonymous)"
