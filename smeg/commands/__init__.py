"""Declares the commands (RPCs) of the daemon's control socket, each with its request and response type.

For example, `smeg-cli put-alias web` uses `PUT_ALIAS` in `profile.py`:

1. `smeg/cli/membership/profile.py` calls `settings.ask(PUT_ALIAS({"mesh": mesh, "alias": alias}))`. mypy checks the
   request and infers the response type. On the socket both are plain JSON.
2. The control socket refuses read-only users, because the command's `access` is not `viewers`.
3. The Control and Node actors forward the request to the command's `actor`, which validates the arguments
   (`checking.py`) and calls the method decorated with `@method_handles(PUT_ALIAS)`.
4. The field `changed` of the response says whether the command had any effect.

With `http`, a command is also a REST operation, and the docstrings of its fields become the OpenAPI descriptions.

Requests and responses are `TypedDict`s, so unknown fields pass through, and smeg-cli loads no library for them. A
required field is always there, so read it without `get`.
"""
