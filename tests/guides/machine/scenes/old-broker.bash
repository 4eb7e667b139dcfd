# shellcheck shell=bash
# docs/coming-from.md: `old.example` is a Mosquitto with a user and a retained message.
mkdir -p /etc/mosquitto /tmp/old
mosquitto_passwd -b -c /etc/mosquitto/passwd ann secret
printf 'user root\nlistener 1883 10.0.0.9\npassword_file /etc/mosquitto/passwd\npersistence true\npersistence_location /tmp/old/\n' > /etc/mosquitto/mosquitto.conf
mosquitto -c /etc/mosquitto/mosquitto.conf 2>/tmp/old/log &
old="-h old.example -u ann -P secret"
# shellcheck disable=SC2086 # `old` is several flags
until_says PUBACK mosquitto_pub -d $old -r -q 1 -t presses/7/state -m printing
