"""usage: pay.py [AMQP-PORT]
Serves the activity "card" of booking.cpp."""
import json
import sys
import zlib

import pika

is_paid: dict[str, bool] = {}  # by booking; a real bank stores this


def charge(cents: int, booking: str) -> tuple[str, object]:
    """Returns the reply's type and body. A request may be repeated, and a refund may come without a charge."""
    if cents > 10_000:
        return "posthorn.error", "the card was declined"
    if is_paid.get(booking, False) != (cents >= 0):
        is_paid[booking] = cents >= 0
        print("charged" if cents >= 0 else "refunded", abs(cents), flush=True)
    return "Charged", {"receipt": f"{zlib.crc32(booking.encode()):08x}"}


def main() -> None:
    if "--help" in sys.argv:
        print(__doc__)
        sys.exit()
    port = int(sys.argv[1]) if len(sys.argv) > 1 else 5672
    channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port)).channel()
    channel.confirm_delivery()
    channel.basic_qos(prefetch_count=1)
    for delivery, request, body in channel.consume("card"):
        kind, reply = charge(**json.loads(body))
        properties = pika.BasicProperties(type=kind, correlation_id=request.correlation_id, delivery_mode=2, headers=request.headers)
        channel.basic_publish("", request.reply_to, json.dumps(reply), properties)
        channel.basic_ack(delivery.delivery_tag)


if __name__ == "__main__":
    main()
