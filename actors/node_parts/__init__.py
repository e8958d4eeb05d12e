"""The parts of Node, the root actor (`actors/node.py`).

A mesh is joined: `node_commands.py` takes the command, `meshes.py` begins the life of the mesh, `factory.py` makes its
actors, and `supervision.py` starts them and notices when one of them fails.
"""
