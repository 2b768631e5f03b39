"""The health check fails unless a worker replies to a query through the node. A query stores nothing."""

import posthorn
from app import Counter

with posthorn.Client(connect_timeout=5) as client:
    client.with_options(timeout=5).query(Counter.sum, "health")
