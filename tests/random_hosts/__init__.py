"""Random hosts against a model: real packets have to go where `model.py` says, whatever a host combines.

`combinations.py` draws a host that uses an exit and has a container. In the small internet of `network.py`, `owner.py`
sets up the container, and `meshes.py` gives the daemons their commands. Then `agents.py` sends every request of
`probes.py`, and compares the server that it reached, and the source address seen there, with the model.
`baseline.py` adds the flows that work on the same host without smegmesh.
"""
