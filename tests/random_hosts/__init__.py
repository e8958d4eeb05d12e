"""Random hosts against a model: real packets have to go where `model.py` says, whatever a host combines.

| File | What it does |
|---|---|
| `combinations.py` | lists the things that a host can combine, and draws them |
| `model.py` | says who reaches what, and with which source address |
| `probes.py` | lists the requests that are tried |
| `network.py` | builds the small internet, and names its addresses |
| `owner.py` | sets up the host as its owner would: forwarding, a container, a firewall |
| `meshes.py` | runs the daemons, and gives them the commands that lead to a combination |
| `agent.py`, `agents.py` | send and answer the requests, and compare the outcomes with the model |
"""
