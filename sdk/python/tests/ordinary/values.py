"""Workflows with times, random values and data that JSON lacks."""

import hashlib
import logging
import random
import secrets
import time
import uuid
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from zoneinfo import ZoneInfo

import posthorn

from .scenario import effects, finish, request, scenario

try:
    from pydantic import BaseModel, Field, field_validator
except ImportError:
    BaseModel = None

logger = logging.getLogger(__name__)


def local_start(day: date, zone: str) -> datetime:
    return datetime(day.year, day.month, day.day, 9, tzinfo=ZoneInfo(zone))


@posthorn.workflow("trial")
async def trial(w: posthorn.WorkflowContext, zone: str) -> datetime:
    began = await w.step(local_start, w.now().date(), zone)
    await w.sleep_until(began + timedelta(days=100))
    return w.now().astimezone(began.tzinfo)


@scenario(trial)
def the_code_computes_with_a_zone_across_a_change_of_the_clocks(node):
    run = node.start(trial, "1", "Europe/Berlin")
    node.advance(timedelta(days=50))
    node.kill_worker()
    node.advance(timedelta(days=51))
    ended = run.result()
    assert (ended.hour, ended.tzinfo, ended.utcoffset()) == (9, ZoneInfo("Europe/Berlin"), timedelta(hours=2))


@posthorn.workflow("voucher")
async def voucher(w: posthorn.WorkflowContext) -> str:
    def make_code() -> str:
        return f"{uuid.uuid4()} {random.random()} {datetime.now(UTC)}"

    began = time.monotonic()
    code = await w.step(make_code)
    salt = w.run("salt", lambda: secrets.token_hex(4))
    printed = f"{code} {salt} {w.uuid()}"
    await w.step(request, printed)
    await w.sleep(60)
    w.logger.info("printed at %s", datetime.now(UTC))
    logger.debug(f"this process has spent {time.monotonic() - began:.1f} s")
    return printed


@scenario(voucher)
def random_values_and_clocks_come_from_steps_or_only_go_to_a_log(node):
    assert [finish(node.start(voucher, "1"))] == effects


def download():
    return {
        "id": 2**63 - 1,
        "content": request("hello").encode(),
        "price": Decimal("0.10"),
        "days": (date(1970, 1, 1),),
    }


@posthorn.workflow("archive")
async def archive(w):
    file = await w.step(download)
    await w.step(request, hashlib.sha256(file["content"]).hexdigest()[:8])
    return file["id"] + 1, file["content"][:2], file["price"] * 3, file["days"][0].year


@scenario(archive)
def a_result_without_hints_has_a_big_id_bytes_a_decimal_and_dates(node):
    assert finish(node.start(archive, "1")) == (2**63, b"he", Decimal("0.30"), 1970)
    assert effects == ["hello", "2cf24dba"]


if BaseModel:

    class Visit(BaseModel):
        email: str
        at: datetime
        fee: Decimal = Decimal(0)
        tags: set[str] = set()
        reference: uuid.UUID = Field(default_factory=uuid.uuid4)

        @field_validator("email")
        @classmethod
        def normalize(cls, email: str) -> str:
            return email.strip().lower()

    def price(visit: Visit) -> Visit:
        request(str(visit.reference))
        visit.tags.add("priced")
        return visit.model_copy(update={"fee": Decimal("19.90")})

    @posthorn.workflow("visit")
    async def visit(w: posthorn.WorkflowContext, wish: Visit, /) -> Visit:
        priced = await w.step(price, wish)
        await w.sleep(60)
        priced.tags.add("confirmed")
        return priced

    @scenario(visit)
    def pydantic_parses_the_input_and_a_result(node):
        at = datetime(2031, 1, 1, 12, tzinfo=ZoneInfo("Asia/Tokyo"))
        result = finish(node.start(visit, "1", Visit(email=" Ann@X.org ", at=at)))
        assert (result.email, result.fee, result.tags) == ("ann@x.org", Decimal("19.90"), {"priced", "confirmed"})
        assert (result.at.tzinfo, [str(result.reference)]) == (at.tzinfo, effects)
