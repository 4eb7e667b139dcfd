"""A worker with paho's default settings, which notes each job in a file: `worker.py PORT QUEUE QOS FILE`."""

import sys
import time

import paho.mqtt.client as mqtt

PORT, QUEUE, QOS, FILE = sys.argv[1:]


def work(_client, _data, job):
    time.sleep(0.005)
    with open(FILE, "ab") as done:
        done.write(job.payload + b"\n")


paho = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2)
paho.on_connect = lambda *_: paho.subscribe(f"$queue/{QUEUE}", int(QOS))
paho.on_message = work
paho.connect("127.0.0.1", int(PORT))
paho.loop_forever()
