"""Every kind of traffic on every kind of path, with real daemons and large transfers.

`sites.py` builds the network and knows the rows of the matrix, `conditions.py` has its columns, and `transfer.py` is
the program that moves the data.
"""
