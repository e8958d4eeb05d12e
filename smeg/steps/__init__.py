"""The commands that take several requests to the daemon, or work beside it. The command line and the API share them.

`smeg-cli share 192.168.1.0/24` and `PUT /shares` both call `share_network` in `sharing.py`. It asks which meshes allow
the share, grants it where this node is an admin, sends `share`, and waits until the members can see the network.

A step gets an `Ask`, returns a typed answer, and prints nothing.
"""
