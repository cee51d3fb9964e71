"""The fixture of FastAPI. It reads with asyncpg if ASYNC is set, and otherwise in a thread."""

import asyncio
import os
import time
from datetime import datetime
from uuid import UUID

from fastapi import BackgroundTasks, Depends, FastAPI, Request, Response
from fastapi.responses import JSONResponse, StreamingResponse
from sqlalchemy import create_engine, make_url, select, text, update
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column
from starlette.concurrency import run_in_threadpool
from starlette.middleware.gzip import GZipMiddleware
from starlette.middleware.sessions import SessionMiddleware

import pages
import tidewire

IS_ASYNC = bool(os.environ.get("ASYNC"))
url = make_url(os.environ["DATABASE_URL"].replace("sqlite://", "sqlite:///")).set(query={})
if url.drivername == "postgres":
    url = url.set(drivername="postgresql+psycopg")
other_engine = create_engine(url)
if IS_ASYNC:
    engine = tidewire.trace(create_async_engine(url.set(drivername="postgresql+asyncpg")))
else:
    engine = tidewire.trace(create_engine(url))


class Base(DeclarativeBase):
    pass


class Task(Base):
    __tablename__ = "tasks"
    id: Mapped[int] = mapped_column(primary_key=True)
    team_id: Mapped[int]
    token: Mapped[UUID]
    title: Mapped[str]
    views: Mapped[int]
    last_seen_at: Mapped[datetime]


async def run(statement, **params):
    """Runs a statement in a transaction, and returns its first column. A text runs as it is."""

    def execute(session):
        with session.begin():
            connection = session.connection()
            if isinstance(statement, str):
                result = connection.exec_driver_sql(statement, None, {"no_parameters": True})
            else:
                result = connection.execute(statement, params)
            return result.scalars().all() if result.returns_rows else []

    if not IS_ASYNC:
        return await run_in_threadpool(execute, Session(engine))
    async with AsyncSession(engine) as session:
        return await session.run_sync(execute)


def read(team):
    return run(select(Task.title).where(Task.team_id == team))


app = FastAPI(root_path=pages.ROOT)


# This kind of middleware sends every body in parts, which the compression then makes a stream.
@app.middleware("http")
async def member(request, call_next):
    if "X-Member" in request.headers:
        statement = text("SELECT name FROM members WHERE id = :id")
        await run(statement, id=int(request.headers["X-Member"]))
    response = await call_next(request)
    if request.session:
        request.session["active_at"] = time.time()
    return response


app.add_middleware(SessionMiddleware, secret_key="only for tests")
app.add_middleware(GZipMiddleware, minimum_size=1)
app.add_middleware(tidewire.ASGIMiddleware, skip=["/skipped"], cached_pages=["/play/listed"])


@app.get("/tasks/{by}")
async def tasks(by: str, v: str):
    if by == "token":
        found = await run(select(Task.title).where(Task.token == UUID(v)))
    elif by == "list":
        found = await run(select(Task.title).where(Task.team_id.in_(map(int, v.split(",")))))
    elif by == "like":
        statement = text("SELECT title FROM tasks WHERE title LIKE 'a%' AND team_id = :team")
        found = await run(statement, team=int(v))
    else:
        found = await read(int(v))
    return JSONResponse(found, headers=pages.JSON_HEADERS)


@app.get("/many")
@app.get("/skipped/many")
async def many(v: int, pad: int):
    for i in range(v):
        await run(select(Task.title).where(Task.id == i + 1, Task.title != "x" * pad))
    return []


@app.get("/plain")
async def plain():
    return []


@app.get("/status")
async def status(v: int):
    await read(v)
    return Response(status_code=v, headers={"Location": "/page/plain"} if v == 302 else {})


@app.get("/stream")
async def stream(v: int):
    async def events():
        for _ in range(pages.MAX_EVENTS):
            yield pages.EVENT
            await asyncio.sleep(0.05)

    await read(v)
    return StreamingResponse(events(), media_type="text/event-stream")


async def run_late(statements):
    for sql in statements:
        # The middleware `member` lets this go on while the response is still on its way out.
        await asyncio.sleep(0.1)
        await run(sql)


async def statements_at_exit():
    statements = []
    yield statements
    await run_late(statements)


@app.get("/play/{name}")
@app.get("/late-2/{name}")
@app.get("/late-3/{name}")
async def play(request: Request, name: str, background: BackgroundTasks):
    found = pages.play(name, request)
    background.add_task(run_late, found["late"])
    return await respond(found)


@app.get("/late-1/{name}")
async def play_with_exit(request: Request, name: str, at_exit=Depends(statements_at_exit)):
    found = pages.play(name, request)
    at_exit.extend(found["late"])
    return await respond(found)


async def respond(found):
    for sql in found["statements"]:
        await run(sql)
    return Response(found["body"], found["status"], found["headers"])


@app.api_route("/page/{kind}", methods=["GET", "POST"])
@app.get("/skipped/page")
async def page(request: Request, v: int, kind: str = "plain"):
    found = await read(v)
    if kind == "seen":
        await run(update(Task).where(Task.team_id == v).values(last_seen_at=datetime.now()))
    elif kind == "flash":
        found = request.session.pop("flash", [])
    body, headers = pages.render(kind, found)
    if kind == "etag" and request.headers.get("If-None-Match") == headers["ETag"]:
        return Response(status_code=304)
    return Response(body, headers=headers)


@app.get("/login")
async def login(request: Request):
    request.session.update(member=1, flash=["Welcome"])


@app.get("/own/other")
async def other(request: Request, v: int):
    with other_engine.connect() as connection:
        connection.execute(select(Task.title).where(Task.team_id == v))
    return await page(request, v)


async def request_as_a_test():
    """Prints a page, for the scope of Starlette's TestClient. That class itself needs httpx2."""
    scope = {"type": "http", "method": "GET", "path": "/page/plain", "query_string": b"v=1"}

    async def send(message):
        print(message.get("body", b"").decode(), end="")

    await app({**scope, "headers": [], "client": ("testclient", 50000)}, asyncio.Queue().get, send)


if __name__ == "__main__":
    asyncio.run(request_as_a_test())
