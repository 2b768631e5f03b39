"""The test of conservation on three nodes, of which one loses its disk."""
from conservation_driver import require_conservation


def test_no_confirmed_message_is_lost(t):
    require_conservation(t, 3, t.rounds(3, short=1))
