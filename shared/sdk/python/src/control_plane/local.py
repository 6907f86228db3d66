"""Governs functions that run in this process. Requires the extra `local`."""

import functools
import inspect
import os
import sys
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from types import FrameType
from typing import Any, TypeVar, cast

import httpx

from .errors import ControlPlaneError
from .frameworks import Caller
from .local_call import LocalCall, NotAllowed, Settings
from .signature import Signature

__all__ = ["LocalTools", "NotAllowed"]

F = TypeVar("F", bound=Callable[..., Any])

COROUTINE_WAIT_S = 120.0
# The attribute that marks a governed function. `functools.wraps` copies it to decorators.
MARK = "_control_plane_governed"


class LocalTools:
    """The functions of one skill.

    `url` and `token` default to CONTROL_PLANE_URL and CONTROL_PLANE_TOKEN. A call that is not allowed returns a
    message for the model, or raises `NotAllowed` if `raises` is set. An exception leaves the outcome unknown, unless
    its type is in `no_effect`.

    A call waits up to `wait` seconds for approval. The default is 120 for a coroutine function, and 0 for a plain one:
    frameworks run that in a thread, which would keep waiting and then run it even if the agent was cancelled.

    With `pause`, a call that waits for an approver or a hold pauses its LangGraph or Pydantic AI run instead. For
    OpenAI Agents, use `control_plane.openai_agents.function_tool`.
    """

    def __init__(
        self,
        skill: str,
        *,
        url: str | None = None,
        token: str | Callable[[], str] | None = None,
        wait: float | None = None,
        raises: bool = False,
        no_effect: tuple[type[Exception], ...] = (),
        pause: bool = False,
    ) -> None:
        self._pause = pause
        self._no_effect = no_effect
        self._skill, self._url, self._own_token, self._wait, self._raises = skill, url, token, wait, raises
        self._task_token = ContextVar[str | None]("task_token", default=None)
        self._signatures: dict[str, Signature] = {}

    @contextmanager
    def task(self, token: str) -> Iterator[None]:
        """Makes the calls in this block part of a task. `token` comes from the operation `task.open`."""
        earlier = self._task_token.set(token)
        try:
            yield
        finally:
            self._task_token.reset(earlier)

    def govern(self, function: F, *, name: str | None = None, ignore: Collection[str] = ()) -> F:
        """Returns a function that runs only if policy allows it. Policy does not see the parameters in `ignore`.

        The function receives copies of the other arguments, so that they cannot change after the request.
        """
        if isinstance(function, functools.partial):
            # Policy also sees the arguments that the partial supplies.
            inner = self.govern(function.func, name=name or getattr(function, "__name__", None), ignore=ignore)
            partial = functools.partial(inner, *function.args, **function.keywords)
            vars(partial).update(vars(function))
            return cast(F, partial)
        own_name = getattr(function, "__name__", type(function).__name__)
        action = name or own_name
        is_object = not inspect.isroutine(function) and not hasattr(function, "__name__")
        target: Callable[..., Any] = cast(Any, function).__call__ if is_object else function
        signature = Signature(target, ignore)
        known = self._signatures.setdefault(action, signature)
        if known.proposal != signature.proposal:
            raise ValueError(f"`{action}` is already governed with another signature: pass a different `name`")

        def start(frame: FrameType | None, args: tuple[Any, ...], kwargs: dict[str, Any]) -> LocalCall:
            caller = Caller(frame, {action, own_name})
            return LocalCall(self._settings(), action, signature, signature.bind(args, kwargs), caller)

        @functools.wraps(target)
        def governed(*args: Any, **kwargs: Any) -> Any:
            return start(sys._getframe().f_back, args, kwargs).run(target, self._wait or 0)

        @functools.wraps(target)
        async def governed_async(*args: Any, **kwargs: Any) -> Any:
            wait = COROUTINE_WAIT_S if self._wait is None else self._wait
            return await start(sys._getframe().f_back, args, kwargs).run_async(target, wait)

        wrapper = governed_async if inspect.iscoroutinefunction(target) else governed
        wrapper.__name__ = own_name
        setattr(wrapper, MARK, True)
        return cast(F, wrapper)

    @functools.cached_property
    def _http(self) -> httpx.Client:
        return httpx.Client()

    def _settings(self) -> Settings:
        # The token is chosen now, because the outcome may be reported after the `task` block has ended.
        token = self._task_token.get() or self._own_token or os.environ.get("CONTROL_PLANE_TOKEN")
        if not token:
            raise ControlPlaneError("NOT_CONFIGURED", "no token: use `task()`, `token` or CONTROL_PLANE_TOKEN")
        proposal = {"actions": {name: it.local_proposal for name, it in self._signatures.items()}}
        return Settings(self._skill, self._url, token, self._http, proposal, self._raises, self._no_effect, self._pause)


def is_governed(function: Callable[..., Any]) -> bool:
    return hasattr(function.func if isinstance(function, functools.partial) else function, MARK)
