"""Lists the join tokens that a node knows."""

from smeg.commands.declaration import Ask
from smeg.commands.invitations import LIST_TOKENS, Tokens


def fetch_tokens(ask: Ask, mesh: str, everything: bool) -> Tokens:
    result = ask(LIST_TOKENS({"mesh": mesh}))
    rows = [row for row in result["tokens"] if everything or row["state"] == "valid"]
    others = [row for row in result["other_tokens"] if everything or row["state"] == "valid"]
    return {**result, "tokens": rows, "other_tokens": others}
