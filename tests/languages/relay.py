"""The Python kinds of tests/e2e/workers/languages.py. Its baton has a field that C++ lacks, and one that is null."""

from dataclasses import dataclass, replace

import posthorn


@dataclass
class Baton:
    big: int
    blob: bytes
    trail: str = ""
    note: str | None = None
    newer: int = 1


@posthorn.actor("py-actor")
class Relay:
    def pass_on(self, baton: Baton, /) -> Baton:
        if baton.big == 0:
            raise posthorn.Reject("no number")
        return replace(baton, trail=baton.trail + " py-actor")


@posthorn.activity("py-activity")
def activity(baton: Baton, /) -> Baton:
    return replace(baton, trail=baton.trail + " py-activity")


@posthorn.workflow("py-child")
async def child(_: posthorn.WorkflowContext, baton: Baton, /) -> Baton:
    return replace(baton, trail=baton.trail + " py-child")


@posthorn.workflow("py-parent")
async def parent(w: posthorn.WorkflowContext, language: str, baton: Baton) -> Baton:
    @posthorn.remote_actor(f"{language}-actor")
    class Other:
        def pass_on(self, baton: Baton, /) -> Baton: ...

    @posthorn.remote_activity(f"{language}-activity")
    def other_activity(baton: Baton, /) -> Baton: ...

    @posthorn.remote_workflow(f"{language}-child")
    async def other_child(w: posthorn.WorkflowContext, baton: Baton, /) -> Baton: ...

    baton = await w.call(Other.pass_on, "1", baton)
    baton = await w.activity(other_activity, baton)
    return await w.child(other_child, f"py.{w.id}", baton)


posthorn.serve("py", [Relay, activity, child, parent])
