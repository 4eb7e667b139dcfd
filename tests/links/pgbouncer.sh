#!/usr/bin/env bash
# pgbouncer.sh DIRECTORY ADDRESS: becomes a pooler in transaction mode on port 6432, in front of postgresql.sh. It has two connections,
# and hands them out in turn.
set -euo pipefail
cd "$1"
as_user=()
# PgBouncer does not run as root.
[ "$(id -u)" != 0 ] || as_user=(unshare --map-user=nobody)
echo "\"app\" \"${PGPASSWORD:?the password of app}\"" >pool-users
cat >pool.ini <<END
[databases]
plant = host=$2 port=5432
[pgbouncer]
listen_addr = $2
listen_port = 6432
unix_socket_dir =
auth_type = scram-sha-256
auth_file = pool-users
pool_mode = transaction
default_pool_size = 2
min_pool_size = 2
server_round_robin = 1
server_login_retry = 1
END
exec "${as_user[@]}" /usr/sbin/pgbouncer pool.ini
