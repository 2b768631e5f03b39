"""The sends of one client to one actor keep their order."""

import posthorn


def test_a_failing_send_holds_the_later_sends_of_its_client_but_no_call(posthorn_node):
    @posthorn.actor("ticket")
    class Ticket:
        states: list[str] = []

        def move(self, state: str) -> None:
            if state == "doing" and "fixed" not in self.states:
                raise ConnectionError("the board is away")
            self.states.append(state)

    node = posthorn_node([Ticket])
    node.send(Ticket.move, "1", state="doing")
    node.with_options(key="once").send(Ticket.move, "1", state="reviewed")
    node.send(Ticket.move, "1", state="done")
    node.call(Ticket.move, "1", state="fixed")
    node.advance(60)
    assert node.state(Ticket, "1").states == ["fixed", "doing", "reviewed", "done"]
