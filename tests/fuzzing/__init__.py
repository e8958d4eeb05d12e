"""`make fuzz`: gives odd bytes to each parser that reads the network. `targets.py` lists the parsers."""
