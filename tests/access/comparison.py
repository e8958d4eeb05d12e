"""Compares the simulated company with the model: each member's tunnels and ACL, and the founder's lists."""

from tests.access.model import Device


def settled_differences(run):
    """The differences that remain after two minutes."""
    for seconds in (3, 6, 12, 30, 70):
        _wait(run, seconds)
        found = [*_in_machines(run), *_in_tokens(run), *_in_admins(run), *_in_tunnels(run)]
        if not found:
            break
    return found


def _wait(run, seconds):
    """Also waits for each expiry that is so near that it could fall into the next command."""
    run.world.run(seconds)
    for ends in sorted(each.ends for each in (*run.model.machines, *run.model.tokens)):
        if -3 < (left := ends - run.founder.runtime.wall()) < 20:
            run.world.run(left + 3)
    run.model.now = run.founder.runtime.wall()


def _in_machines(run):
    model, answer = run.model, run.founder.shows("members", "--all")
    seen = {row["node"]: ("shown", _tags(row)) for row in (*answer["members"], *answer["expired"])}
    seen |= {row["address"]: ("shown", _tags(row)) for row in answer["statics"]}
    seen |= {row["id"]: (row["state"], _tags(row)) for row in answer["absent"]}
    for node in model.nodes.values():
        model.settle_doubts(node, seen[node.id][0] if node.id in seen else None)
    for one in model.machines:
        listing, row = model.listing(one), seen.pop(one.id, None)
        if row != ((listing, one.tags) if listing else None):
            yield f"`members --all` has {row} for {one}, and not {listing}"
    for id_, row in seen.items():
        yield f"`members --all` has {row} for the unknown {id_}"


def _tags(row):
    return {tag.replace("--", ":") if tag.startswith("user--") else f"tag:{tag}" for tag in row.get("tags", ())}


def _in_tokens(run):
    answer = run.founder.shows("list-tokens")
    seen = {row["id"] for row in (*answer["tokens"], *answer["other_tokens"])}
    for token in run.model.tokens:
        is_known = token.issuer == run.founder.id or token.users or token.tags
        if is_known and (token.id in seen) != run.model.is_valid(token):
            yield f"`list-tokens` {'has' if token.id in seen else 'lacks'} {token}"


def _in_admins(run):
    seen = {row["node"] or row["key"] for row in run.founder.shows("admin", "list")["admins"]}
    for id_ in sorted(seen ^ run.model.admins.keys()):
        yield f"`admin list` {'has' if id_ in seen else 'lacks'} {run.model.nodes.get(id_, id_)}"


def _in_tunnels(run):
    model = run.model
    unreachable = {host.id for host in run.offline}
    former_addresses = sorted(model.former_addresses - {each.address for each in model.machines})
    for host in run.active():
        if not host.view or host.view.state != "active" or host.view.digest != run.founder.view.digest:
            yield f"{host.name} has not caught up"
        for one in model.machines:
            expected, seen = model.ports(one), host.ports_for(one.address)
            node = one.peer if isinstance(one, Device) else one
            # A client has tunnels only on demand.
            may_lack_tunnel = node.id in unreachable or run.node(host).is_client
            is_left_to_its_peer = one.state == "disabled" and node.id != host.id
            is_exempt = one.id == host.id or is_left_to_its_peer or (seen is None and may_lack_tunnel)
            if seen != expected and not is_exempt:
                yield f"{one} reaches the ports {seen} of {host.name}, and not {expected}"
        for address in former_addresses:
            if host.ports_for(address) is not None:
                yield f"{host.name} has a tunnel for the former address {address}"
