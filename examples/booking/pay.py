"""Serves the activity "card" of booking.cpp.

usage: pay.py [AMQP-PORT]
"""
import json
import sys
import zlib

import pika


def charge(cents: int, key: str) -> tuple[str, object]:
    """Returns the type and the body of the reply. A real bank would use `key` to charge only once."""
    if cents > 10_000:
        return "posthorn.error", "the card was declined"
    print("charged" if cents >= 0 else "refunded", abs(cents), flush=True)
    return "Charged", {"receipt": f"{zlib.crc32(key.encode()):08x}"}


def main() -> None:
    if "--help" in sys.argv:
        print(__doc__)
        sys.exit()
    port = int(sys.argv[1]) if len(sys.argv) > 1 else 5672
    channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port)).channel()
    channel.confirm_delivery()
    channel.basic_qos(prefetch_count=1)
    for delivery, request, body in channel.consume("card"):
        kind, reply = charge(json.loads(body)["cents"], request.message_id)
        properties = pika.BasicProperties(type=kind, correlation_id=request.correlation_id, delivery_mode=2, headers=request.headers)
        channel.basic_publish("", request.reply_to, json.dumps(reply), properties)
        channel.basic_ack(delivery.delivery_tag)


if __name__ == "__main__":
    main()
