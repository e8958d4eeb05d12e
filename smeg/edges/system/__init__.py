"""This process and this host: programs, files, sockets, services and the root helper. Most files here ask one question
of the kernel or of another program, and can be read alone.

The daemon needs a program such as `nft`, and `commands.py` runs it. Work that only root may do is described in
`root_requests.py`, and goes through `root_helper.py`.
"""
