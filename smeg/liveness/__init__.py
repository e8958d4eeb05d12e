"""Finds out which members of a mesh are alive. It removes nobody from the mesh.

Two mechanisms run side by side: the refresh, in which every member answers the epochs that the leader starts, and a
faster failure detector, which works by heartbeats between neighbours.

Start with `core.py`. `docs/liveness.md` explains the terms and names the job of each file.
"""
