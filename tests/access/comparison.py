"""Compares the simulated company with the model: each member's tunnels and ACL, and the founder's lists."""

from tests.access.company import rules_text
from tests.access.model import ALL_PORTS, SAME_PERSON, Device, reach_text


def settled_differences(run):
    """The differences that remain after two minutes."""
    for seconds in (3, 6, 12, 30, 70):
        _wait(run, seconds)
        found = [*_in_machines(run), *_in_tokens(run), *_in_admins(run), *_in_rules(run), *_in_tunnels(run)]
        if run.bridge:
            found += _at_bridge(run)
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


def _in_rules(run):
    text = run.founder.rules()["text"]
    if (text and text.partition("\n# version")[0].replace(SAME_PERSON, "")) != rules_text(run.model.rules):
        yield f"the ACL is {text}, and not {run.model.rules}"
    rows = run.founder.do("owned-machines", departed=True)["reaches"]
    seen = {f"user:{row['owner']}": set(row["reach"]) for row in rows}
    expected = {owner: set(map(reach_text, items)) for owner, items in run.model.reaches.items() if items}
    if seen != expected:
        yield f"the reaches are {seen}, and not {expected}"


def _at_bridge(run):
    """The ACL has no line for the other mesh, so only a mesh without rules lets it in."""
    model, lab_address = run.model, run.bridge.lab.address
    is_ignored = run.node(run.bridge).is_guest
    for host in run.peers():
        has_route = host.has_route(lab_address)
        if has_route == is_ignored:
            yield f"{host.name} {'has' if has_route else 'lacks'} a route through the bridge"
        expected = set(ALL_PORTS) if model.rules is None else set()
        if has_route and (seen := host.open_ports(lab_address, ALL_PORTS)) != expected:
            yield f"the other mesh reaches the ports {seen} of {host.name}, and not {expected}"
    for one in filter(model.is_valid, model.machines):
        crosses = run.bridge.forwards(one.address)
        if one.id != run.bridge.id and not is_ignored and crosses != model.crosses_bridge(one, run.bridge.lab_prefix):
            yield f"the bridge {'forwards' if crosses else 'stops'} {one}"


def _in_tunnels(run):
    model = run.model
    unreachable = {host.id for host in run.offline}
    former_addresses = sorted(model.former_addresses - {each.address for each in model.machines})
    for host in run.active():
        if not host.view or host.view.state != "active" or host.view.digest != run.founder.view.digest:
            yield f"{host.name} has not caught up"
        for one in model.machines:
            expected, seen = model.ports(one, run.node(host)), host.ports_for(one.address, ALL_PORTS)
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
