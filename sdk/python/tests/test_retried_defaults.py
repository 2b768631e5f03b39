"""A run that is retried from its beginning keeps the computed defaults of its input."""

from dataclasses import dataclass, field
from typing import Any
from uuid import UUID, uuid4

import pytest

import posthorn


@dataclass
class Order:
    id: UUID = field(default_factory=uuid4)


@pytest.mark.parametrize("is_child", [False, True])
def test_a_retry_after_compensations_keeps_a_computed_default(posthorn_node: Any, is_child: bool) -> None:
    charged: list[UUID] = []

    def charge(id: UUID) -> None:
        charged.append(id)
        if len(charged) == 1:
            raise posthorn.Reject("declined")

    def refund() -> None: ...

    @posthorn.workflow("order")
    async def order(w: posthorn.WorkflowContext, order: Order, /) -> None:
        w.on_failure(refund)
        await w.step(charge, order.id)

    @posthorn.remote_workflow("order")
    async def without_id(w: posthorn.WorkflowContext) -> None: ...

    @posthorn.workflow("parent")
    async def parent(w: posthorn.WorkflowContext) -> None:
        w.on_failure(refund)
        await w.child(without_id, "1")

    node = posthorn_node([order, parent])
    run = node.start(parent if is_child else without_id, "1")
    node.advance(5)
    run.retry()
    run.result()
    first, second = charged
    assert first == second
