"""Workloads, models, checks and nemeses for Ordeal in Python. Ordeal puts this module on the path.

    from ordeal_workload import Op, Operation, Workload, serve

    class Register(Workload):
        operations = [Operation("write"), Operation("read", returns=(int, None), read_only=True)]

        def generate(self, client):
            while True:
                f = client.choose()
                yield Op(f, client.key(), client.unique() if f == "write" else None)

        def step(self, state, op):
            if op.f == "write":
                yield op.value
            elif op.result == state:
                yield state

    serve(Register)

A class defines any of `generate`, `step` and `check`. An exception ends the program, and is a failure
of the harness, not a verdict on the system. `print` writes to stderr."""

from __future__ import annotations

import difflib
import faulthandler
import inspect
import itertools
import json
import os
import random
import signal
import sys
import typing
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

__all__ = [
    "Actions",
    "Client",
    "Cluster",
    "Fault",
    "Finding",
    "Heal",
    "Install",
    "Installed",
    "Look",
    "Nemesis",
    "Op",
    "Operation",
    "Undecided",
    "Wait",
    "Workload",
    "serve",
]


@dataclass(frozen=True)
class Operation:
    """The declaration of an operation.

    `returns` is the type of its result, or a tuple of types: `int`, `float`, `str`, `bool`, `list`,
    `dict`, `None`, or `object` for any. `failures` are the errors with which it fails because of the
    object's state. A model sees these failures, and no others."""

    name: str
    weight: int = 1
    returns: Any = ()
    read_only: bool = False
    failures: Sequence[str] = ()


class Op:
    """An operation: the name `f`, a `key` and the argument `value`. The client waits `pause` seconds
    before it sends it.

    One that has ended also has an `outcome` ("ok", "fail", or "info" if it is unknown), an `error`,
    and, if it is ok, a `result`. In a check, it has `index`, `process`, `node`, `start`, `end`,
    `start_ns` and `end_ns` as well."""

    def __init__(self, f: str, key: Any = None, value: Any = None, pause: float = 0) -> None:
        self.f, self.key, self.value, self.pause = f, key, value, pause

    @property
    def ok(self) -> bool:
        return bool(self.outcome == "ok")

    @property
    def failed(self) -> bool:
        return bool(self.outcome == "fail")

    def may_return(self, result: Any) -> bool:
        """True if it returned this, or if its outcome is unknown."""
        return bool(self.outcome == "info" or self.result == result)

    def precedes(self, other: Op) -> bool:
        """In a check: true if it had ended when the other one began."""
        return bool(self.end is not None and self.end < other.start)

    def __getattr__(self, name: str) -> Any:
        # A missing field is an error and not None, which a model would compare as if it were an answer.
        hint = _HINTS.get(name)
        raise AttributeError(f"{self!r} has no `{name}`" + (f": {hint}" if hint else ""))

    def __repr__(self) -> str:
        return f"Op({vars(self)})"


_HINTS = {
    "result": "only an operation that is ok and declares `returns` has one; see `may_return`",
    "key": "each key is an object of its own, unless the class sets `spans_keys = True`",
    "process": "a model gets it only if the class sets `by_process = True`",
}


@dataclass(frozen=True)
class Finding:
    """A violation that a check has found: a name such as "lost-write", a sentence, and the operations
    that prove it. Set `at_the_end` if later operations could still explain it."""

    name: str
    message: str
    ops: Sequence[Op]
    at_the_end: bool = False


@dataclass(frozen=True)
class Fault:
    """A fault of the run, such as the `kind` "kill" on the `nodes` ["n1"]. In a partition, `cut` has for each node
    those whose packets it drops. The times are those of the operations; `end_ns` is None if it was never healed."""

    kind: str
    nodes: Sequence[str]
    cut: Mapping[str, Sequence[str]]
    description: str
    start_ns: int
    end_ns: int | None


class Undecided(Exception):
    """A check raises this if the history is not enough to call it valid."""


class Client:
    """One of the clients, for `generate`. Its `random` depends only on the run's seed."""

    def __init__(self, number: int, read_only: bool, run: _Run) -> None:
        self.number = number
        self.name = f"c{number}"
        self.read_only = read_only
        self.random = random.Random(f"{run.seed} {number}")
        self._run = run
        self._numbers = itertools.count(number + 1, run.clients)

    def key(self) -> str:
        """A random key, distributed as the playbook says."""
        return self.random.choices(self._run.keys, cum_weights=self._run.key_weights)[0]

    def choose(self) -> str:
        """The name of a random operation, by the weights of the mix. For a reader, a read-only one."""
        if self.read_only:
            return self.random.choice(self._run.reads)
        return self.random.choices(list(self._run.mix), list(self._run.mix.values()))[0]

    def unique(self) -> int:
        """A number that no client has had before."""
        return next(self._numbers)


class Workload:
    """The base of a workload, a model or a check. A subclass defines some of these generators:

    - `generate(client)` yields the operations of one client. Each `yield` returns the ended operation.
    - `step(state, op)` yields each state that is possible after an operation, and none if the operation
      is impossible. A state consists of lists, dicts with text keys, text, numbers, booleans and None.
    - `check(ops)` yields a `Finding` for each violation in a history."""

    name: str | None = None  # default: that of the file
    operations: Sequence[Operation] = ()
    keys = 1  # the default number of keys
    options: Mapping[str, Any] = {}  # defaults, which a playbook can override
    initial: Any = None  # the state before the first operation
    model: str | None = None  # a built-in model that checks the operations
    spans_keys = False  # all keys are one object, and `step` gets `op.key`
    by_process = False  # `step` gets `op.process`
    needs_faults = False  # `check` gets `self.faults`, a list of `Fault`
    files: Sequence[str] = ()  # data files below this folder; imported modules are found anyway
    timeout: float = 30  # seconds for each answer

    def trial(self, key: str) -> Op | None:
        """An operation that tries the clients before the run, and is not recorded. It must change nothing
        that the workload can see. Nothing else uses `key`. Default: the first read-only operation, if any."""
        reads = [it.name for it in self.operations if it.read_only]
        return Op(reads[0], key) if reads else None

    def final_reads(self, keys: Sequence[str]) -> Iterable[Op]:
        """The operations that are sent through every node after the faults. Default: the first read-only
        operation, on each key."""
        reads = [it.name for it in self.operations if it.read_only]
        return [Op(f, key) for f in reads[:1] for key in keys]


@dataclass(frozen=True)
class Installed:
    """A fault that a nemesis has asked for. `outcome` is "effective", or "skipped" if it was not possible at that
    moment. It can also be "uncertain", "idle" or "missed". `description` says what was done, or why nothing was."""

    id: int
    kind: str
    nodes: Sequence[str]
    outcome: str
    description: str


@dataclass(frozen=True)
class Cluster:
    """The cluster as a nemesis sees it. `leaders` has every node that claims to lead. `voters` and `learners` are None
    if the system does not tell them now. `faults` are those of the nemesis that are not healed."""

    nodes: Sequence[str]
    roles: Mapping[str, Sequence[str]]
    leaders: Sequence[str]
    voters: Sequence[str] | None
    learners: Sequence[str] | None
    faults: Sequence[Installed]
    seconds_left: float


@dataclass(frozen=True)
class Install:
    """Installs a fault, written as in a playbook: `{"kill": ["n1"]}`. Its `yield` returns an `Installed`."""

    fault: Mapping[str, Any]


@dataclass(frozen=True)
class Heal:
    """Heals a fault, unless it is over. Its `yield` returns the fault with its final outcome."""

    fault: Installed


@dataclass(frozen=True)
class Look:
    """Asks the nodes. Its `yield` returns a `Cluster`."""


@dataclass(frozen=True)
class Wait:
    """Lets time pass, while the faults stay."""

    seconds: float


Actions = Generator["Install | Heal | Look | Wait", Any, None]


class Nemesis:
    """The base of a program that decides when faults begin and end. A subclass defines the generator `run`.
    Ordeal heals what is left when it returns, or when `time.during` is over."""

    options: typing.ClassVar[dict[str, Any]] = {}  # defaults, which a playbook can override
    random: random.Random  # depends only on the run's seed

    def run(self) -> Actions:
        raise NotImplementedError("a nemesis defines the generator `run`")


class _Run:
    """What all clients share."""

    def __init__(self, request: dict[str, Any], workload: Workload) -> None:
        self.seed: int = request["seed"]
        self.clients: int = request["clients"]
        self.keys: list[str] = request["keys"]
        self.mix: dict[str, int] = request["mix"]
        self.reads = [it.name for it in workload.operations if it.read_only]
        count = len(self.keys)
        weights: Sequence[float] = [1] * count
        if request["spread"] == "zipf":
            weights = [1 / rank for rank in range(1, count + 1)]
        elif request["spread"] == "hot":
            weights = [max(count - 1, 1), *weights[1:]]
        self.key_weights = list(itertools.accumulate(weights))


_TYPES: dict[Any, str] = {
    None: "null",
    type(None): "null",
    bool: "boolean",
    int: "integer",
    float: "number",
    str: "string",
    list: "array",
    dict: "object",
    object: "any",
}

_encode = json.JSONEncoder(sort_keys=True, separators=(",", ":"), allow_nan=False).encode


def _encode_state(state: Any) -> str:
    """A state comes back as it was decoded, so it must survive the round trip."""
    rule = "use lists instead of sets and tuples, and only text as the keys of a dict"
    try:
        text = _encode(state)
    except (TypeError, ValueError) as error:
        raise TypeError(f"the state {state!r} is not JSON: {rule}") from error
    if json.loads(text) != state:
        raise TypeError(f"the state {state!r} changes when it is written as JSON: {rule}")
    return text


def _op(fields: dict[str, Any]) -> Op:
    op = Op.__new__(Op)
    op.__dict__ = fields
    return op


def _request(op: Op) -> dict[str, Any]:
    if not isinstance(op, Op):
        raise TypeError(f"expected an Op, not {op!r}")
    return {"f": op.f, "key": op.key, "value": op.value, "pause_ms": round(op.pause * 1000)}


def _yielded(results: Generator[Any, None, Any], method: str) -> Iterator[Any]:
    """What a generator yields. A returned value would be lost, and change the verdict."""
    returned = yield from results
    if returned is not None:
        raise TypeError(f"`{method}` returned {returned!r}; use `yield`")


def _describe_operation(operation: Operation) -> dict[str, Any]:
    returns = operation.returns
    if not isinstance(returns, tuple):
        is_union = typing.get_origin(returns) not in (None, list, dict)
        returns = typing.get_args(returns) if is_union else (returns,)
    types = [typing.get_origin(it) or it for it in returns]
    if not all(it in _TYPES for it in types):
        raise TypeError(f"`returns` of {operation.name} is not a type of JSON: {operation.returns!r}")
    failures = operation.failures
    return {
        "name": operation.name,
        "weight": operation.weight,
        "returns": [_TYPES[it] for it in types],
        "read_only": operation.read_only,
        "failures": [failures] if isinstance(failures, str) else list(failures),
    }


def _check_spelling(workload: Workload) -> None:
    """A misspelt `check` would never run, and the history would pass without it."""
    own = {name for base in type(workload).__mro__ if base not in (Workload, object) for name in vars(base)}
    for wanted in ("check", "step", "generate", "initial", "final_reads", "spans_keys", "by_process"):
        others = [name for name in own if wanted not in name]
        if wanted not in own and (near := difflib.get_close_matches(wanted, others, cutoff=0.8)):
            raise TypeError(f"Ordeal does not use `{near[0]}`: did you mean `{wanted}`? If not, rename it")


def _imported_files() -> list[str]:
    """The modules that were imported from the program's folder."""
    main = Path(sys.argv[0]).absolute()
    found = []
    for name, module in list(sys.modules.items()):
        file = Path(getattr(module, "__file__", None) or main)
        # This leaves out a virtual environment in the same folder.
        stem = main.parent.joinpath(*name.split("."))
        if file != main and file in (stem.with_suffix(".py"), stem / "__init__.py"):
            found.append(str(file.relative_to(main.parent)))
    return sorted(found)


class _Server:
    """Has a method for each request, which returns the answer as JSON."""

    def __init__(self, make: Callable[[], Workload]) -> None:
        self.make = make
        self.workload: Any = None
        self.clients: dict[int, tuple[Generator[Op, Op, None], Op]] = {}
        self.ops: list[Op] = []

    def create(self) -> Any:
        workload = self.make()
        workload.options = {name: self.given.get(name, it) for name, it in workload.options.items()}
        return workload

    def describe_nemesis(self, _: dict[str, Any]) -> str:
        raise TypeError("this program is a workload; a nemesis derives from `Nemesis`")

    def describe(self, request: dict[str, Any]) -> str:
        self.given: dict[str, Any] = request["options"]
        workload = self.workload = self.create()
        _check_spelling(workload)
        can = [name for name in ("generate", "step", "check") if hasattr(workload, name)]
        for name in can:
            if not inspect.isgeneratorfunction(getattr(workload, name)):
                raise TypeError(f"`{name}` must `yield` its results")
        description = {
            "name": workload.name or "",
            "can": can,
            "operations": [_describe_operation(it) for it in workload.operations],
            "keys": workload.keys,
            "model": workload.model,
            "initial": json.loads(_encode_state(workload.initial)),
            "spans_keys": workload.spans_keys,
            "by_process": workload.by_process,
            "needs_faults": workload.needs_faults,
            "options": list(workload.options),
            "files": [*map(os.path.normpath, workload.files), *_imported_files()],
            "timeout_ms": round(workload.timeout * 1000),
        }
        return _encode(description)

    def start(self, request: dict[str, Any]) -> str:
        self.run = _Run(request, self.workload)
        trial = self.workload.trial(request["unused_key"])
        return _encode(None if trial is None else _request(trial))

    def next(self, request: dict[str, Any]) -> str:
        number = request["client"]
        try:
            if number in self.clients:
                generator, sent = self.clients[number]
                op = generator.send(_op({**vars(sent), **request["last"]}))
            else:
                generator = self.workload.generate(Client(number, request["read_only"], self.run))
                op = next(generator)
        except StopIteration:
            return "null"
        self.clients[number] = generator, op
        return _encode(_request(op))

    def final_reads(self, _: dict[str, Any]) -> str:
        return _encode([_request(op) for op in self.workload.final_reads(self.run.keys)])

    def step(self, request: dict[str, Any]) -> str:
        states = _yielded(self.workload.step(request["state"], _op(request["op"])), "step")
        # Each is encoded at once, because the model may change it and yield it again.
        return f"[{','.join([_encode_state(state) for state in states])}]"

    def operations(self, request: dict[str, Any]) -> str:
        self.ops.extend(map(_op, request["operations"]))
        return "null"

    def check(self, request: dict[str, Any]) -> str:
        if "faults" in request:
            self.workload.faults = [Fault(**fields) for fields in request["faults"]]
        ops, self.ops = self.ops, []
        findings, unknown = [], None
        try:
            for it in _yielded(self.workload.check(ops), "check"):
                finding = {"name": it.name.replace(" ", "-"), "message": it.message, "at_the_end": it.at_the_end}
                findings.append({**finding, "operations": [op.start for op in it.ops]})
        except Undecided as why:
            unknown = str(why) or "the check could not decide"
        return _encode({"findings": findings, "unknown": unknown})


class _NemesisServer:
    """Like `_Server`, for a nemesis."""

    def __init__(self, make: type[Nemesis]) -> None:
        self.make = make
        self.last: object = None

    def describe(self, _: dict[str, Any]) -> str:
        raise TypeError("this program is a nemesis; name it under `nemesis`, not under `workloads`")

    def describe_nemesis(self, request: dict[str, Any]) -> str:
        names = list(self.make.options)
        self.make.options = {**self.make.options, **request["options"]}
        nemesis = self.make()
        nemesis.random = random.Random(request["seed"])
        self.actions = nemesis.run()
        if not inspect.isgenerator(self.actions):
            raise TypeError("`run` must `yield` its actions")
        return _encode({"options": names})

    def act(self, request: dict[str, Any]) -> str:
        outcome = request["outcome"]
        if isinstance(self.last, Look):
            outcome = Cluster(**{**outcome, "faults": [Installed(**it) for it in outcome["faults"]]})
        elif outcome is not None:
            outcome = Installed(**outcome)
        try:
            action = self.last = self.actions.send(outcome)
        except StopIteration:
            return "null"

        if isinstance(action, Install):
            return _encode({"install": action.fault})
        if isinstance(action, Heal):
            return _encode({"heal": action.fault.id})
        if isinstance(action, Look):
            return _encode({"look": {}})
        if isinstance(action, Wait):
            return _encode({"wait": action.seconds})
        raise TypeError(f"expected Install, Heal, Look or Wait, not {action!r}")


def serve(make: Callable[[], Workload] | type[Nemesis]) -> None:
    """Answers Ordeal's requests until there are no more. `make` is the class."""
    if sys.stdin.isatty():
        sys.exit(f"Ordeal runs this program. Name it in a playbook: workloads: [{{use: {sys.argv[0]}}}]")
    answers = os.fdopen(os.dup(1), "w", encoding="utf-8")
    os.dup2(2, 1)
    sys.stdout.flush()
    sys.stdout = sys.stderr
    # Ordeal sends this signal after a timeout. The traceback shows where the program hangs.
    faulthandler.register(signal.SIGTERM, chain=True)
    is_nemesis = isinstance(make, type) and issubclass(make, Nemesis)
    server = (_NemesisServer if is_nemesis else _Server)(typing.cast("Any", make))
    for line in sys.stdin.buffer:
        request = json.loads(line.decode())
        answer = getattr(server, request["type"].replace("-", "_"))(request)
        answers.write(f'{{"id":{request["id"]},"answer":{answer}}}\n')
        answers.flush()
