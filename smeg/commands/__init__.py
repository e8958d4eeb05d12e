"""The commands of the daemon. Each is declared once, with the types of its arguments and of its answer.

`smeg-cli put-alias web` shows what follows from a declaration, here `PUT_ALIAS` in `profile.py`:

1. `smeg/cli/membership/profile.py` calls `settings.ask(PUT_ALIAS({"mesh": mesh, "alias": alias}))`. mypy checks the
   arguments, and knows the type of the answer. On the socket both are plain JSON.
2. The control socket refuses the request if its user may only look, because `who` is not `viewers`.
3. Control and Node pass it on to the actor that `by` names. That actor checks the arguments against their type
   (`checking.py`), and calls the method that is marked with `@method_carries_out(PUT_ALIAS)`.
4. The answer says in `changed` whether anything has changed, and `smeg/cli/membership/profile.py` shows it.

`http` makes it an operation of the API, with its schemas. The docstrings of the fields describe them there.

So a new command is a declaration in the file of its topic, a function that carries it out, and a function in
`smeg/cli/` that shows its answer, with a line in `smeg/cli/main.py`. `declaration.py` says where each actor has its
functions. What takes several requests is in `smeg/steps/`.

Arguments and answers are `TypedDict`s, so unknown fields pass through, and the command line needs no library for them.
A type describes the daemon of this release. Read a field that an earlier release lacks with `get`.
"""
