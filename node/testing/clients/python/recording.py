"""Writes the recording: one line on standard output per call, and requests to the test."""

import asyncio
import json
import sys

import aetcd
import grpc
from google.protobuf.message import Message

# Time limit for each awaited condition, and interval between checks of it, in seconds.
TIMEOUT = 30
POLL_INTERVAL = 0.1

# Longer texts are recorded as their length, their first bytes and the sum of their bytes.
LONG_BYTES = 80


def text(octets):
    """Formats bytes as text, with escapes."""
    if len(octets) > LONG_BYTES:
        return f"{text(octets[:8])}... {len(octets)} bytes, sum {sum(octets)}"
    return repr(octets)[2:-1]


def json_value(value):
    """Converts a response to values for JSON, with all its fields."""
    if isinstance(value, Message):
        return {field.name: json_field(field, part) for field, part in value.ListFields()}
    if isinstance(value, bytes):
        return text(value)
    if value is None or isinstance(value, (bool, int, str)):
        return value
    if isinstance(value, aetcd.rtypes.GetRange):
        kvs = [json_value(kv) for kv in value.kvs]
        return {"header": json_value(value.header), "kvs": kvs, "more": value.more, "count": value.count}
    if isinstance(value, aetcd.rtypes.DeleteRange):
        prev_kvs = [json_value(kv) for kv in value.prev_kvs]
        return {"header": json_value(value.header), "deleted": value.deleted, "prev_kvs": prev_kvs}
    if hasattr(value, "__slots__") and value.__slots__:
        return {name: json_value(getattr(value, name)) for name in value.__slots__}
    if hasattr(value, "__len__"):
        return [json_value(part) for part in value]
    return {name: json_value(part) for name, part in vars(value).items() if name[0] != "_"}


def json_field(field, value):
    if field.enum_type is not None and isinstance(value, int):
        return field.enum_type.values_by_number[value].name
    return json_value(value)


def error_fields(error):
    """Formats an exception of the client, and the gRPC status that caused it."""
    answer = {"raised": type(error).__name__, "text": str(error)}
    status = error if isinstance(error, grpc.aio.AioRpcError) else error.__cause__
    if isinstance(status, grpc.aio.AioRpcError):
        answer["code"], answer["message"] = status.code().name, status.details()
        if error is status:
            # The text contains addresses, which differ between runs.
            del answer["text"]
    return answer


def line(call, answer):
    print(call, "=>", json.dumps(answer, sort_keys=True), flush=True)


def about(what):
    """Records a description of the following calls, if their text is not enough."""
    print("#", what, flush=True)


def ask(what):
    """Sends a request to the test and waits for `done`."""
    print("!", what, flush=True)
    answer = sys.stdin.readline().strip()
    assert answer == "done", f"the test answered {answer!r}"


def argument_text(value):
    """Formats an argument for the recording."""
    if isinstance(value, Message):
        fields = (f"{field.name}={argument_text(part)}" for field, part in value.ListFields())
        return f"{value.DESCRIPTOR.name}({', '.join(fields)})"
    if isinstance(value, bytes):
        return f"b'{text(value)}'"
    if value is None or isinstance(value, (bool, int, str)):
        return repr(value)
    if hasattr(value, "__len__"):
        return f"[{', '.join(argument_text(part) for part in value)}]"
    fields = (f"{name}={argument_text(part)}" for name, part in vars(value).items() if part is not None)
    return f"{type(value).__name__}({', '.join(fields)})"


async def until(what, look):
    """Repeats `look` until it returns a true value."""
    for _ in range(int(TIMEOUT / POLL_INTERVAL)):
        found = await look()
        if found:
            return found
        await asyncio.sleep(POLL_INTERVAL)
    raise TimeoutError(f"{what}: not in {TIMEOUT} s")


class Recorder:
    """A client of one member that records its calls and the member's responses.

    Some methods return only a part of the response. So the responses are also recorded at the
    client's gRPC stubs, where they are complete.
    """

    def __init__(self, name, client):
        self.name = name
        self.client = client
        self.responses = []
        self.watched = asyncio.Queue()

    @classmethod
    async def connect(cls, name, url, **user):
        host, port = url.removeprefix("http://").rsplit(":", 1)
        client = aetcd.Client(host=host, port=int(port), timeout=TIMEOUT, **user)
        await client.connect()
        client.auth_stub = aetcd.rpc.AuthStub(client.channel)
        self = cls(name, client)
        stubs = [client.kvstub, client.leasestub, client.clusterstub, client.maintenancestub, client.auth_stub]
        for stub in stubs:
            for method in vars(stub):
                setattr(stub, method, self.recorded_method(getattr(stub, method), self.responses.append))
        watching = client._watcher._watchstub
        watching.Watch = self.recorded_method(watching.Watch, self.watched.put_nowait)
        return self

    def recorded_method(self, rpc, note):
        """Returns the same method, which also passes each response to `note`, ready for JSON."""

        async def one(answer):
            answer = await answer
            note(json_value(answer))
            return answer

        async def many(answers):
            async for answer in answers:
                note(json_value(answer))
                yield answer

        def call(*arguments, **options):
            answer = rpc(*arguments, **options)
            is_one = isinstance(rpc, grpc.aio.UnaryUnaryMultiCallable)
            return one(answer) if is_one else many(answer)

        return call

    async def record(self, method, *arguments, again=None, **options):
        """Makes a call and records it; returns its result, or None after an error.

        The call is repeated while its error contains `again`; the last response is recorded.
        """
        stub, _, name = method.rpartition(".")
        owner = getattr(self.client, stub) if stub else self.client
        for _ in range(int(TIMEOUT / POLL_INTERVAL)):
            self.responses.clear()
            answer, returned = {}, None
            try:
                returned = getattr(owner, name)(*arguments, **options)
                if hasattr(returned, "__aiter__"):
                    returned = [part async for part in returned]
                else:
                    returned = await returned
                if not stub:
                    answer["returned"] = json_value(returned)
            except (aetcd.ClientError, grpc.aio.AioRpcError) as error:
                answer = error_fields(error)
            if again is None or again not in answer.get("message", ""):
                break
            await asyncio.sleep(POLL_INTERVAL)
        answer["responses"] = list(self.responses)
        shown = [argument_text(argument) for argument in arguments]
        shown += [f"{name}={argument_text(option)}" for name, option in options.items()]
        line(f"{self.name}.{method}({', '.join(shown)})", answer)
        return returned

    async def watch(self, key, **options):
        """Starts a watch and records the response."""
        shown = [argument_text(key)] + [f"{name}={argument_text(option)}" for name, option in options.items()]
        call = f"{self.name}.watch({', '.join(shown)})"
        watch = await self.client.watch(key, **options)
        line(call, {"returned": watch.watch_id})
        await self.next(call, 1)
        return watch

    async def next(self, what, answers):
        """Records the next `answers` responses to its watches."""
        for _ in range(answers):
            line(what, await asyncio.wait_for(self.watched.get(), TIMEOUT))


async def events(watch, what, count):
    """Records the next `count` events that the client returns for a watch."""
    iterator = aiter(watch)
    for _ in range(count):
        try:
            line(what, json_value(await asyncio.wait_for(anext(iterator), TIMEOUT)))
        except aetcd.ClientError as error:
            line(what, error_fields(error))
