"""The answers to people and programs: status, events, metrics, graphs, and the findings of `smeg-cli doctor`.

The daemon computes its answers from the newest snapshots of the actors, so none has to wait for an actor.

    queries.py           the commands that are answered here
    dashboard.py         keeps the snapshots, and makes `status`
    mesh_view.py         the snapshots of one mesh
    problems.py          what makes `status` unhealthy
    notes.py             what `status` only mentions
    withheld.py          why a member does not offer its exit or a network at the moment
    members.py           the rows of `members` and `list-meshes`
    path_reports.py      the path to each member, for all answers that show it
    path_history.py      when a path changed, and which endpoints failed
    journal.py           the events of `watch` and of the log
    metrics.py           every metric; `exposition.py` writes the text format
    route_reports.py     `routes`
    why.py               `why`
    forecast.py          the routes that would be chosen, for `routes`, `why` and `plan`
    plan_reports.py      `plan`
    convergence.py       `converge`
    exits.py, shares.py, rules.py   the commands of these names
    wording.py           lists of names in messages

These files are used by the command line and the API:

    findings.py          the facts that `smeg-cli doctor` gathers
    checkup.py           the checks of `doctor`; `port_check.py` checks ports and firewalls
    graph.py             the meshes as a graph; `graph_text.py` writes it as DOT or Mermaid
"""
