"""This node's work as an admin of a mesh, by command or by itself. Each result is a signed document.

`smeg-cli evict laptop` is carried out by `evicting.py`. `certificate_renewal.py` is an example of work that needs no
command.
"""
