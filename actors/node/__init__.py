"""Node, the root actor (`actor.py`), and its parts.

The node joins a mesh: `commands.py` takes the command, `meshes.py` manages the lifecycle of the mesh, `factory.py`
creates its actors, and `supervision.py` starts them and notices when one of them fails.
"""
