"""Workflows that do several things at once."""

import asyncio

import posthorn

from .scenario import arequest, effects, finish, request, scenario

WORDS = ["three", "a", "four", "to"]


async def measure(word: str) -> int:
    return len(await arequest(word, len(word)))


def refuse(reason: str) -> str:
    raise posthorn.Reject(reason)


@posthorn.workflow("index")
async def index(w: posthorn.WorkflowContext, words: list[str]) -> dict[str, int]:
    sizes = {}

    async def add(word: str) -> None:
        sizes[word] = await w.step(measure, word)
        await w.with_options(name="store").step(lambda: request(f"{word}={sizes[word]}"))

    async with asyncio.TaskGroup() as group:
        for word in words:
            group.create_task(add(word))
    return sizes


@scenario(index)
def parallel_branches_fill_one_dictionary(node):
    assert finish(node.start(index, "1", WORDS)) == {"three": 5, "a": 1, "four": 4, "to": 2}
    assert sorted(effect for effect in effects if "=" in effect) == ["a=1", "four=4", "three=5", "to=2"]


def deliver(address: str) -> str:
    return request(address, 2) if "@" in address else refuse("bounced")


@posthorn.workflow("newsletter")
async def newsletter(w: posthorn.WorkflowContext, to: list[str]) -> list[str]:
    outcomes = await asyncio.gather(*[w.step(deliver, address) for address in to], return_exceptions=True)
    bounced = [address for address, outcome in zip(to, outcomes, strict=True) if isinstance(outcome, Exception)]

    async def unsubscribe() -> None:
        await asyncio.gather(*(arequest(f"drop {address}") for address in bounced))

    await w.step(unsubscribe)
    return bounced


@scenario(newsletter)
def gather_reports_partial_failures(node):
    assert finish(node.start(newsletter, "1", ["a@x", "b", "c@x"])) == ["b"]
    assert sorted(effects) == ["a@x", "c@x", "drop b"]


@posthorn.workflow("pool")
async def pool(w: posthorn.WorkflowContext, words: list[str]) -> list[int]:
    permits = asyncio.Semaphore(2)

    async def limited(word: str) -> int:
        async with permits:
            return await w.step(measure, word)

    return await asyncio.gather(*map(limited, words))


@scenario(pool)
def a_semaphore_limits_the_concurrency(node):
    assert finish(node.start(pool, "1", WORDS)) == [5, 1, 4, 2]


@posthorn.workflow("sliding")
async def sliding(w: posthorn.WorkflowContext, words: list[str]) -> int:
    running = set()
    total = 0
    for word in words:
        running.add(w.step(measure, word))
        if len(running) >= 2:
            done, running = await asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED)
            total += sum(step.result() for step in done)
    for step in asyncio.as_completed(running):
        total += await step
    return total


@scenario(sliding)
def a_sliding_window_races_its_open_steps(node):
    assert finish(node.start(sliding, "1", WORDS)) == 12


@posthorn.workflow("quote")
async def quote(w: posthorn.WorkflowContext) -> str:
    async def ask(name: str, seconds: int) -> str:
        return await w.step(arequest, name, seconds)

    tasks = [asyncio.create_task(ask("quick", 2)), asyncio.create_task(ask("slow", 60))]
    done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    rating, timer = w.step(arequest, "rated", 60), w.sleep(5)
    await asyncio.wait([rating, timer], return_when=asyncio.FIRST_COMPLETED)
    return f"{done.pop().result()}, {rating.result() if rating.done() else 'unrated'}"


@scenario(quote)
def the_losers_of_races_stay_behind(node):
    assert finish(node.start(quote, "1")) == "quick, unrated"


@posthorn.workflow("chapter")
async def chapter(w: posthorn.WorkflowContext, word: str) -> int:
    return await w.step(measure, word)


@posthorn.workflow("book")
async def book(w: posthorn.WorkflowContext, words: list[str]) -> list[int]:
    sizes = []
    for start in range(0, len(words), 2):
        sizes += await asyncio.gather(*(w.child(chapter, f"{w.id}-{word}", word) for word in words[start : start + 2]))
    w.with_options(detached=True).child(chapter, "appendix", "appendix")
    return sizes


@scenario(book, chapter)
def children_run_in_batches_and_a_detached_one_outlives_its_parent(node):
    assert finish(node.start(book, "1", WORDS)) == [5, 1, 4, 2]
    assert node.run(chapter, "appendix").result() == 8


@posthorn.workflow("checkout")
async def checkout(w: posthorn.WorkflowContext) -> list[str]:
    stock = w.step(request, "stock", 3)
    fraud = w.step(refuse, "suspicious")
    address = await w.step(request, "address", 2)
    try:
        return [address, await stock, await fraud]
    except posthorn.StepRejectedError:
        return [address, await w.step(request, "review")]


@scenario(checkout)
def steps_start_early_and_one_fails_before_the_code_awaits_it(node):
    assert finish(node.start(checkout, "1")) == ["address", "review"]
