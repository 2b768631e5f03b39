#!/usr/bin/env python3
"""Simulates three MQTT 3.1.1 devices. Each publishes ten readings, and prints the last summary that its actor sends back.

usage: devices.py [PORT]    (needs paho: Debian's python3-paho-mqtt)
"""
import json
import queue
import sys

from paho.mqtt import client as mqtt

if "--help" in sys.argv:
    print(__doc__)
    sys.exit()
PORT = int(sys.argv[1]) if len(sys.argv) > 1 else 5672
API = [getattr(mqtt, "CallbackAPIVersion").VERSION2] if hasattr(mqtt, "CallbackAPIVersion") else []  # Only paho 2 has it.


def run_device(serial, temperatures):
    summaries = queue.Queue()
    device = mqtt.Client(*API, client_id=serial, clean_session=False)
    device.on_message = lambda _client, _data, message: summaries.put(json.loads(message.payload))
    device.connect("127.0.0.1", PORT)
    device.loop_start()
    device.subscribe(f"summaries/{serial}")
    for sent in [device.publish(f"readings/{serial}", json.dumps({"celsius": each}), qos=2) for each in temperatures]:
        sent.wait_for_publish()
    last = [summaries.get(timeout=30) for _ in temperatures][-1]
    print(f"{serial}: {last['count']} readings, mean {last['mean']:.1f}, highest {last['highest']:.1f}")
    device.disconnect()
    device.loop_stop()


for n in range(3):
    run_device(f"serial-{n}", range(20 + n, 50, 3))
